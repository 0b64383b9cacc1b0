/** Histories of when ownership follows a client's first write. A is the initial owner, with guests on A and B. */
import { FIRST_WRITE_BUGS } from '../bugs/first-writes.ts';
import type { History } from './history.ts';

/** Longer than the minimum time between two automatic handovers. */
const LONG_MS = 3000;

export const FIRST_WRITE_HISTORIES: readonly History[] = [
  {
    rule: 'reads do not move ownership',
    bug: FIRST_WRITE_BUGS.readsMove,
    async run(script) {
      await script.pass(LONG_MS);
      await script.read('b');
      await script.pass(LONG_MS);
    },
  },
  {
    rule: "only a client's first write moves ownership",
    bug: FIRST_WRITE_BUGS.everyWriteMoves,
    async run(script) {
      await script.pass(LONG_MS);
      await script.write('a', 1);
      await script.write('b', 2);
      await script.leave('a');
      await script.write('b', 3);
      await script.pass(LONG_MS);
    },
  },
  {
    rule: 'ownership stays while a client on the owner writes',
    bug: FIRST_WRITE_BUGS.leavesWriter,
    async run(script) {
      await script.write('a', 1);
      await script.write('b', 2);
      await script.pass(LONG_MS);
      await script.attach('c');
      await script.write('c', 3);
      await script.pass(LONG_MS);
      await script.read('b');
    },
  },
  {
    rule: 'ownership moves automatically at most once per second',
    bug: FIRST_WRITE_BUGS.movesAtOnce,
    async run(script) {
      await script.pass(LONG_MS);
      for (let write = 1; write <= 8; write++) {
        const node = write % 2 === 1 ? 'b' : 'c';
        await script.attach(node);
        await script.write(node, write);
        await script.pass(300);
        // Lets a started handover finish while the client that triggered it is still attached.
        await script.rest();
        await script.leave(node);
      }
    },
  },
  {
    rule: 'a manual migration holds until a client attaches again',
    bug: FIRST_WRITE_BUGS.undoesMigration,
    async run(script) {
      await script.attach('c');
      await script.write('b', 1);
      await script.pass(LONG_MS);
      await script.settle(script.handOver('b', 'a'));
      await script.pass(LONG_MS);
      await script.write('b', 2);
      await script.write('c', 3);
      await script.pass(LONG_MS);
    },
  },
];
