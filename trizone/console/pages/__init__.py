"""The pages. Users' text goes only into labels, values and cells: never into markup, templates or props."""
