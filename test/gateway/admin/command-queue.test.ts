/** The admission of volume commands during a burst. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { COMMAND_LIMITS, CommandQueue } from '../../../src/gateway/admin/command-queue.ts';

const { slots, slotMs, queued } = COMMAND_LIMITS;

/** Returns a queue in which checks use all slots. */
function busyQueue() {
  const clock = new ManualClock();
  const queue = new CommandQueue(clock);
  const send = (operation: string, length: number) =>
    Array.from({ length }, () => {
      const connection = new AbortController();
      const command = { state: 'queued', end: () => connection.abort() };
      queue.acquire(operation, connection.signal).then(
        () => (command.state = 'started'),
        ({ code }) => (command.state = code),
      );
      return command;
    });
  return { clock, send, running: send('check', slots) };
}

const statesOf = (commands: { state: string }[]) => nextTurn().then(() => commands.map(({ state }) => state));

it('starts commands in order, and none whose client has disconnected', async () => {
  const { send, running } = busyQueue();
  const waiting = send('check', 3);
  waiting[0]!.end();
  running[0]!.end();
  expect(await statesOf(waiting)).toEqual(['unavailable', 'started', 'queued']);
});

it('frees the slot of a slow command, once', async () => {
  const { clock, send, running } = busyQueue();
  const waiting = send('check', slots + 1);
  clock.advance(slotMs);
  for (const { end } of running) end();
  expect(await statesOf(waiting.slice(-2))).toEqual(['started', 'queued']);
});

it('keeps the slots of slow commands while others of their operation end', async () => {
  const { clock, send, running } = busyQueue();
  const waiting = send('check', 4);
  for (const { end } of running.slice(0, 2)) {
    clock.advance(slotMs * 0.75);
    end();
  }
  expect(await statesOf(waiting)).toEqual(['started', 'started', 'queued', 'queued']);
  clock.advance(2 * slotMs);
  expect(await statesOf(waiting)).not.toContain('queued');
});

it('gives a free slot to the operation that has the fewest', async () => {
  const { send, running } = busyQueue();
  const waiting = [...send('check', 1), ...send('info', 3)];
  for (const { end } of running.slice(0, 2)) end();
  expect(await statesOf(waiting)).toEqual(['queued', 'started', 'started', 'queued']);
});

it('refuses commands above its limit, and still starts another operation', async () => {
  const { send } = busyQueue();
  const last = [...send('check', queued + 1).slice(-2), ...send('info', 1)];
  expect(await statesOf(last)).toEqual(['queued', 'unavailable', 'started']);
});
