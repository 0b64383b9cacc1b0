/** Which nodes may share one directory, as decided in their handshake. */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { endWhenRefused, StoreHosts } from '../../../src/cluster/membership/store-hosts.ts';
import type { LinkState } from '../../../src/net/index.ts';

function hosts({ sharedDirectory = false } = {}): StoreHosts {
  return new StoreHosts({ store: { kind: 'file', directory: '/store', sharedDirectory } }, { bootId: 'here' });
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
  ])('refuses %s', (_what, ours, theirs, code) => {
    expect(() => hosts(ours).check(theirs)).toThrow(expect.objectContaining({ code }));
  });

  it('leaves a peer or a node with another kind of store to the checks of the store', () => {
    hosts().check({});
    new StoreHosts({ store: { kind: 'memory' } }).check({
      ...announcement,
      bootId: 'there',
    });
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
