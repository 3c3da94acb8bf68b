"""The routes and checks for operators."""
