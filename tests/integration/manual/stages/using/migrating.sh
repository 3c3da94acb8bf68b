# The source is a test server.
trizone up --detach --single-process --port 8001
trizone sql --port 8001 -e '\create orders PK' -e "INSERT INTO orders VALUE {'PK': 'USER#1'}"
start
shown
