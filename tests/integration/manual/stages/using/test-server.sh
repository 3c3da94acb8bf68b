trizone up --single-process --detach
shown
