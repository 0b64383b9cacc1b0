/** Which nodes may share one directory, as decided in their handshake. */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Log, silentLog } from '../../../src/base/index.ts';
import { endWhenRefused, StoreHosts } from '../../../src/cluster/membership/store-hosts.ts';
import type { LinkState } from '../../../src/net/index.ts';

const errors: string[] = [];
const log: Log = { ...silentLog, error: (_context: object, message: string) => void errors.push(message) };

function hosts({ level = 3, sharedDirectory = false, bootId = 'here', clock = new ManualClock() } = {}): StoreHosts {
  return new StoreHosts(
    { store: { kind: 'file', directory: '/store', sharedDirectory } },
    { level: () => level, clock, log, bootId },
  );
}

const announcement = { bootId: 'here', sharedDirectory: false };

describe('a node', () => {
  it('accepts peers on its host, and on any host if the key is set', () => {
    hosts().check(announcement);
    hosts({ sharedDirectory: true }).check({ bootId: 'there', sharedDirectory: true });
  });

  it.each([
    ['another host without the key', {}, { ...announcement, bootId: 'there' }, 'conflict'],
    ['one that has the key, when it has not', {}, { ...announcement, sharedDirectory: true }, 'conflict'],
    ['one without the key, when it has it', { sharedDirectory: true }, announcement, 'conflict'],
    ['an older version, when it has the key', { sharedDirectory: true }, null, 'unsupported-version'],
  ])('refuses %s', (_what, ours, theirs, code) => {
    expect(() => hosts(ours).check(theirs)).toThrow(expect.objectContaining({ code }));
  });

  it('accepts older versions without the key, and any peer on another kind of store', () => {
    hosts().check(null);
    new StoreHosts({ store: { kind: 'memory' } }, { level: () => 3, clock: new ManualClock(), log }).check({
      ...announcement,
      bootId: 'there',
    });
  });

  it('keeps running without the key below level 3, and logs an error every minute', () => {
    const clock = new ManualClock();
    const below = hosts({ level: 2, clock });
    expect(below.lackKey).toBe(false);
    errors.length = 0;
    below.check({ ...announcement, bootId: 'there' });
    below.check({ ...announcement, bootId: 'there' });
    expect(errors.length).toBe(1);
    clock.advance(60_000);
    expect(errors.length).toBe(2);
    expect(below.lackKey).toBe(true);
    below.stop();
  });
});

describe('a node that its peers refuse', () => {
  const refused: LinkState = { status: 'refused', error: new ArchipelagoError('conflict', 'no') };
  const lost: LinkState = { status: 'connecting', error: new ArchipelagoError('unavailable', 'no route') };
  const outcome = (states: readonly LinkState[], inServiceAtMs = Number.POSITIVE_INFINITY): string | null => {
    const clock = new ManualClock();
    let ended: string | null = null;
    endWhenRefused({
      states: () => states,
      isInService: () => clock.nowMs() >= inServiceAtMs,
      clock,
      end: ({ message }) => {
        ended = message;
      },
    });
    for (let second = 0; second < 30; second++) clock.advance(1_000);
    return ended;
  };

  it('stops with their error', () => expect(outcome([lost, refused])).toBe('no'));
  it('keeps running if it comes into service anyway', () => expect(outcome([refused], 5_000)).toBe(null));
  it('keeps trying to reach unresponsive peers', () => expect(outcome([lost])).toBe(null));
});
