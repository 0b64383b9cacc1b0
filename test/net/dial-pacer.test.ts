import { expect, it } from 'vitest';
import { DialPacer } from '../../src/net/dial-pacer.ts';

it('starts 16 dials a tick, in order of arrival', () => {
  const pacer = new DialPacer();
  const started: number[] = [];
  for (let peer = 0; peer < 40; peer++) {
    const dial = () => void (pacer.take(dial) && started.push(peer));
    dial();
  }
  expect(started).toHaveLength(16);
  pacer.tick();
  expect(started).toHaveLength(32);
  pacer.tick();
  expect(started).toEqual(Array.from({ length: 40 }, (_, peer) => peer));
});
