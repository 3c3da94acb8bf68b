start
create_orders
trizone status --check --wait 60
for node in us-east-1b-1 us-east-1c-1; do
    trizone fault add kill --node $node
    mv data/nodes/$node .
done
soon_shown

# tests/chaos/test_disasters.py compares the plan, which needs lost auto-admins and an archive that is ahead.
example=$((example + 1))
trizone cluster recover --zone us-east-1b --zone us-east-1c --unsafe
soon_shown

trizone fault clear
shown
