"""Long tasks that routers run in the background, and the parts that these share."""
