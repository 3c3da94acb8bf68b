start
python examples/order_counts.py
trizone trigger run orders --handler order_counts.handler --folder examples >calls 2>&1 &
until grep -qs 'until Ctrl-C' calls; do kill -0 $!; sleep 0.1; done
trizone sql -e "INSERT INTO orders VALUE {'PK': 'USER#1', 'SK': 'ORDER#1'}"
soon_shown '\S+:[0-9]+ +[0-9a-f-]{36}'
grep -q 'INSERT PK=USER#1 SK=ORDER#1' calls
