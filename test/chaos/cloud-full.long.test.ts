/** The cloud simulation at the size of the mission. `npm run bench -- cloud` prints its figures. */
import { expect, it } from 'vitest';
import { MAX_FRAME_RATE, type Phase } from '../../chaos/sim/cloud/simulation.ts';
import { runCloudInThread } from '../../chaos/sim/cloud/thread.ts';

it('keeps the leases of 300 nodes with 2,700 writers while a zone and four voters die', async () => {
  const phases: Phase[] = [];
  await runCloudInThread(1, { nodes: 300, writers: 2_700, voterDeaths: 4 }, (phase) => phases.push(phase));
  expect(phases.at(-1)?.runningNodes).toBe(196);
  expect(phases.filter(({ sentRate }) => sentRate > MAX_FRAME_RATE)).toEqual([]);
  // Each node boots three VMs a second, and the four requests of a boot and their responses alone make 24 frames.
  expect(phases.filter(({ name, frameRate }) => name !== 'all VMs boot' && frameRate > MAX_FRAME_RATE)).toEqual([]);
}, 3_600_000);
