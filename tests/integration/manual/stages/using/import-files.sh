start
shown
