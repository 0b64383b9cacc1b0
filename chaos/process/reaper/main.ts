/** Kills the processes of the run whose mark is the argument. It repeats its scan, because they may still fork. */
import { listProcesses, membersOf } from './mark.ts';

const mark = process.argv[2]!;
const killed = new Set<number>();
for (let count = -1; count < killed.size; ) {
  count = killed.size;
  for (const pid of membersOf(mark, listProcesses())) {
    killed.add(pid);
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has exited, or has become another user's.
    }
  }
}
