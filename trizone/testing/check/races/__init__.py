"""Finds races between a read and a write of one call, with the application's unchanged tests.

A *window* lies between a call's read and its write of something that it has read. A *rival* acts in that window: the
same call made again, or a write that the application makes elsewhere. It also acts before the call, in another rerun.
The evidence is a stored result that this serial order does not give. The test's assertions are ignored, because any
rival upsets them.

windows      finds the windows in a test's run
limits       finds the calls that take the last place below a limit
rivals       remembers which deletes and changes the application makes
experiments  orders the reruns for one site
outcomes     compares an overlapping run with a serial one
advice       says how to fix each sort of race
"""
