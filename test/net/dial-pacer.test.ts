import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn, Prng, pause } from '../../src/base/index.ts';
import { DialPacer, FALLBACK_RATE, RETRY_RATE } from '../../src/net/dial-pacer.ts';
import { Dialer, type DialerContext } from '../../src/net/dialer.ts';
import { DEFAULT_TIMING } from '../../src/net/index.ts';
import type { PeerLink } from '../../src/net/link.ts';

const hostWith = (clock: ManualClock) => ({
  peerId: 'a',
  clock,
  timing: DEFAULT_TIMING,
  random: new Prng(1),
  fallbackPacer: new DialPacer(FALLBACK_RATE),
  retryPacer: new DialPacer(RETRY_RATE),
});

it('starts 16 dials a tick, in order of arrival', () => {
  const pacer = new DialPacer(FALLBACK_RATE);
  const started: number[] = [];
  for (let peer = 0; peer < 40; peer++) {
    const dial = () => void (pacer.take(dial) && started.push(peer));
    dial();
  }
  expect(started).toHaveLength(16);
  pacer.tick(false);
  expect(started).toHaveLength(32);
  pacer.tick(true);
  expect(started).toEqual(Array.from({ length: 40 }, (_, peer) => peer));
});

it('connects a busy host whose handshakes time out when they all run at once', async () => {
  const TICK_MS = 250;
  const HANDSHAKE_CPU_MS = 600;
  const clock = new ManualClock();
  let handshakes = 0;
  const context: DialerContext = {
    ...hostWith(clock),
    async connect(link, _address, signal) {
      handshakes++;
      for (let cpuMs = 0; cpuMs < HANDSHAKE_CPU_MS && !signal.aborted; ) {
        const shareMs = TICK_MS / handshakes;
        await pause(clock, TICK_MS);
        cpuMs += shareMs;
      }
      handshakes--;
      signal.throwIfAborted();
      Object.assign(link, { needsDial: false });
    },
  };
  const links = Array.from({ length: 15 }, () => ({ needsDial: true, setState() {}, dialFailed() {} }));
  for (const link of links) new Dialer('b', [link as unknown as PeerLink], context).configure(['address'], 'mutual');
  for (let tick = 0; tick < 120; tick++) {
    clock.advance(TICK_MS);
    context.retryPacer.tick(handshakes > 0);
    await nextTurn();
  }
  expect(links.filter(({ needsDial }) => needsDial)).toHaveLength(0);
});

it('names the cause when a stream closes during the handshake', async () => {
  const context = { ...hostWith(new ManualClock()), connect: () => Promise.reject(new Event('close')) };
  const link = { name: 'n2', needsDial: true, setState: vi.fn(), dialFailed() {} };
  new Dialer('b', [link as unknown as PeerLink], context).configure(['address'], 'mutual');
  await nextTurn();
  expect(link.setState.mock.lastCall?.[0].error.message).toBe('cannot connect to n2: connection closed');
});
