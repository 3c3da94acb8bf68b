"""Stories in which a hypervisor pauses a leader's machine, and what is asked there as it wakes."""
