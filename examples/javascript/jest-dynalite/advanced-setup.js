require("jest-dynalite").setup(__dirname);
