/** Histories of when ownership follows a client's first write. A is the initial owner, with guests on A and B. */
import { FIRST_WRITE_BUGS } from '../bugs/first-writes.ts';
import type { History } from './history.ts';

/** Longer than the minimum time between two automatic handovers. */
const LONG_MS = 3000;

export const FIRST_WRITE_HISTORIES: readonly History[] = [
  {
    rule: 'reads do not move ownership',
    bug: FIRST_WRITE_BUGS.readsMove,
    async tell(story) {
      await story.pass(LONG_MS);
      await story.read('b');
      await story.pass(LONG_MS);
    },
  },
  {
    rule: "only a client's first write moves ownership",
    bug: FIRST_WRITE_BUGS.everyWriteMoves,
    async tell(story) {
      await story.pass(LONG_MS);
      await story.write('a', 1);
      await story.write('b', 2);
      await story.leave('a');
      await story.write('b', 3);
      await story.pass(LONG_MS);
    },
  },
  {
    rule: 'ownership stays while a client on the owner writes',
    bug: FIRST_WRITE_BUGS.leavesWriter,
    async tell(story) {
      await story.write('a', 1);
      await story.write('b', 2);
      await story.pass(LONG_MS);
      await story.attach('c');
      await story.write('c', 3);
      await story.pass(LONG_MS);
      await story.read('b');
    },
  },
  {
    rule: 'ownership moves automatically at most once per second',
    bug: FIRST_WRITE_BUGS.movesAtOnce,
    async tell(story) {
      await story.pass(LONG_MS);
      for (let write = 1; write <= 8; write++) {
        const node = write % 2 === 1 ? 'b' : 'c';
        await story.attach(node);
        await story.write(node, write);
        await story.pass(300);
        // Lets a started handover finish while the client that triggered it is still attached.
        await story.rest();
        await story.leave(node);
      }
    },
  },
  {
    rule: 'a manual migration holds until a client attaches again',
    bug: FIRST_WRITE_BUGS.undoesMigration,
    async tell(story) {
      await story.attach('c');
      await story.write('b', 1);
      await story.pass(LONG_MS);
      await story.settle(story.handOver('b', 'a'));
      await story.pass(LONG_MS);
      await story.write('b', 2);
      await story.write('c', 3);
      await story.pass(LONG_MS);
    },
  },
];
