start
create_orders
trizone sql -e "INSERT INTO orders VALUE {'PK': 'USER#1', 'SK': 'PROFILE'}" || true
shown '[0-9.]+(?= +Duplicate)|(?<=request )\w{52}|(?<=partition )[0-9]+ on \S+|(?<=time: ).*'
