"""`trizone table export` and `import`. They use the API, so the files are on the machine that runs the command."""
