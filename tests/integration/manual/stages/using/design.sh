shown
