/** A Raft group with faults. */
import { Prng } from '../../../src/base/index.ts';
import type { Scenario } from '../scenario.ts';
import { BUGS } from './bugs/index.ts';
import { drawSetting } from './setting.ts';
import { RaftSimulation } from './simulation.ts';

export const RAFT: Scenario = {
  name: 'raft',
  bugs: BUGS,

  canHave(seed, bugName) {
    const acceptsLoss = BUGS.find(({ name }) => name === bugName)?.acceptsLoss === true;
    return !acceptsLoss || drawSetting(new Prng(seed).fork()).restores;
  },

  async run(seed, bugName) {
    const sim = await new RaftSimulation(seed, BUGS.find(({ name }) => name === bugName) ?? null).run();
    const { faults, disk, network, events, elections, acknowledgedWrites, snapshotsInstalled } = sim;
    const partitions = faults.partitions + faults.oneWayPartitions + faults.bridgePartitions;
    return {
      totals: { events, elections, acknowledgedWrites, crashes: faults.crashes, partitions, pauses: faults.pauses },
      counts: { ...faults, ...disk, ...network, snapshotsInstalled },
    };
  },
};
