"""The one operation of AWS's Security Token Service (STS) that tools call to learn their account."""
