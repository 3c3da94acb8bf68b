"""`trizone stack`, and the deployment of `trizone up --stack`."""
