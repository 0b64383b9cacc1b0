import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { limitBandwidth } from '../../../src/backup/target/bandwidth.ts';
import type { Transport } from '../../../src/backup/target/transport.ts';
import { nextTurn } from '../../../src/base/index.ts';

it('lets a second task share the limit with one that has many files waiting', async () => {
  const clock = new ManualClock();
  const writtenMs = new Map<string, number>();
  const transport = { write: async (key: string) => void writtenMs.set(key, clock.nowMs()) } as unknown as Transport;
  let task = {};
  const { write } = limitBandwidth(transport, { clock, bandwidth: 1000, flow: () => task });
  for (let file = 1; file <= 8; file++) void write(`large${file}`, new Uint8Array(1000));
  task = {};
  void write('small', new Uint8Array(1000));
  for (await nextTurn(); writtenMs.size < 9; await nextTurn()) clock.advance(50);
  // The bucket starts with the tokens of 250 ms.
  expect([writtenMs.get('small'), writtenMs.get('large8')]).toEqual([1750, 8750]);
});
