module trizone/bench/steady/generator

go 1.27
