start
trizone sql -e '\create shop PK SK' -e "INSERT INTO shop VALUE {'PK': 'USER#1', 'SK': 'PROFILE'}" \
    -e "INSERT INTO shop VALUE {'PK': 'USER#2', 'SK': 'PROFILE', 'Points': 7}"
shown
shown
