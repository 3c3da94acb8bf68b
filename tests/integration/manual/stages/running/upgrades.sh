start
shown 'level [0-9]+'
shown 'level [0-9]+'
