start --auth enforce
shown '(?<==).+'
