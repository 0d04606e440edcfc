# The manual as a site. Build it with examples/packages/manual.sh. The hook takes the navigation from docs/README.md.
site_name: Matriarch
hooks: [examples/packages/manual/hook.py]
# A browser does not open index.html for a file:// address of a directory.
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    # Follows the system. Without this entry, the theme would keep the scheme of the first visit.
    - {media: '(prefers-color-scheme)'}
    - {media: '(prefers-color-scheme: light)', scheme: default}
    - {media: '(prefers-color-scheme: dark)', scheme: slate}
extra_css: [manual.css]
extra:
  generator: false
  # Written by the hook.
  polyfills: [search/worker.js]
markdown_extensions:
  - pymdownx.superfences
  - sane_lists
  - toc: {permalink: true, toc_depth: 3}
plugins:
  # Underscores and dots inside a word do not divide it, so that a setting or a rule code is one word.
  - search: {separator: '[\s\-,:;!?=\[\](){}"`/]+|\.(?!\w)|&[lg]t;'}
