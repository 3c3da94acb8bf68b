"""The console: a web application that is an ordinary client of a cluster. See docs/using/console.md."""
