/** The cloud simulation at the size of the mission. `npm run bench -- cloud` prints its figures. */
import { expect, it } from 'vitest';
import { Cloud, MAX_FRAME_RATE, type Phase } from '../../chaos/sim/cloud/simulation.ts';

it('keeps the leases of 300 nodes with 2,700 writers while a zone and four voters die', async () => {
  const phases: Phase[] = [];
  await new Cloud(1, { nodes: 300, writers: 2_700, voterDeaths: 4 }).run((phase) => phases.push(phase));
  expect(phases.at(-1)?.runningNodes).toBe(196);
  expect(phases.filter(({ sentRate }) => sentRate > MAX_FRAME_RATE)).toEqual([]);
  // While all VMs boot within three seconds, a node's own commands add three frames each.
  expect(phases.filter(({ name, frameRate }) => name !== 'all VMs boot' && frameRate > MAX_FRAME_RATE)).toEqual([]);
}, 1_800_000);
