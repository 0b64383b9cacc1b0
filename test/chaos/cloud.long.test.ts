/** A small run of the cloud simulation. `cloud-full.long.test.ts` has the full size. */
import { expect, it } from 'vitest';
import { Cloud, MAX_FRAME_RATE, type Phase } from '../../chaos/sim/cloud/simulation.ts';

it('keeps the leases of 45 nodes with few frames while a zone and then the leader die', async () => {
  const phases: Phase[] = [];
  await new Cloud(1, { nodes: 45, writers: 15, voterDeaths: 1 }).run((phase) => phases.push(phase));
  expect(phases.at(-1)).toMatchObject({ name: 'the leader dies', runningNodes: 29 });
  expect(phases.filter(({ sentRate }) => sentRate > MAX_FRAME_RATE)).toEqual([]);
  expect(phases.find(({ name }) => name === 'steady state')?.frameRate).toBeLessThan(MAX_FRAME_RATE / 2);
}, 60_000);
