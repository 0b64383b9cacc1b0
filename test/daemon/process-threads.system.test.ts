import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { groupMembers, identityOf, isRunning } from '../../src/daemon/processes.ts';
import { requireTools } from '../support/tools.ts';
import { waitFor } from '../support/wait.ts';

requireTools(['python3'])('a process whose main thread has exited', () => {
  it('counts as running until its last thread exits', async () => {
    const program =
      'import ctypes, sys, threading\nthreading.Thread(target=sys.stdin.read).start()\n' +
      'ctypes.CDLL(None).pthread_exit(None)';
    const child = spawn('python3', ['-c', program], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    await waitFor(() => expect(readFileSync(`/proc/${child.pid}/stat`, 'latin1')).toContain(') Z '));
    const identity = identityOf(child.pid!)!;
    expect(identity).not.toBeNull();
    expect(groupMembers(identity)).toEqual([child.pid]);
    child.stdin.end();
    await waitFor(() => expect(isRunning(identity)).toBe(false));
  });
});
