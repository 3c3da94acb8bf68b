# The counts depend on the machine's speed.
shown '[0-9]+(?= [a-z]+ checked)|(?<=0 of )[0-9]+|(?<=: )[0-9]+'
