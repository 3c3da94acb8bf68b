# The manual as a site: make docs. tools/docs/hooks.py takes the navigation from docs/README.md.
site_name: Trizone
site_dir: build/site
dev_addr: 127.0.0.1:8900 # 8000 is the cluster's port
use_directory_urls: false # links then also work without a server
strict: true
hooks: [tools/docs/hooks.py]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: /developing/decisions/0*
theme:
  name: readthedocs
  highlightjs: false # it would come from another host
extra_css: [site.css]
markdown_extensions:
  - pymdownx.highlight: { noclasses: true }
  - pymdownx.superfences # allows blocks of code in lists
  - toc: { permalink: true }
