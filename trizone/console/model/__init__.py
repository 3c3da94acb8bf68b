"""What the console shows and sends, as plain data. No I/O and no NiceGUI."""
