/** The faults of the month, each with the health findings that it must and may cause. */
import { renameSync } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError, type Prng } from '../../../../src/base/index.ts';
import { signalProcess } from '../../../../src/daemon/processes.ts';
import { describeCeph, startCeph } from '../../../ceph/cluster.ts';
import { setFull } from '../../../ceph/full.ts';
import { pick } from '../../lifecycle/random.ts';
import { eventually } from '../../wait.ts';
import type { Month } from '../context.ts';
import { setClock } from './clocks.ts';
import type { Symptoms } from './health.ts';

export interface Fault extends Symptoms {
  /** The day's work starts only after the strike. */
  readonly precedesWork?: true;
  strike(): unknown;
  repair(): unknown;
}

/** The first node is spared, so that its processes show the effects of age. */
const mortalNodes = ({ cluster }: Month) => cluster.names.slice(1);

/** More than S3 signatures allow. A jump of an hour would start runs that the model does not expect. */
const CLOCK_JUMP_SECONDS = 50 * 60;

/** The findings of a run that a fault has interrupted. They last until the next run. */
const FAILED_RUNS = ['schedule-failing', 'gc-failing', 'scrub-stalled', 'worker-failing'] as const;
const ELECTION = [
  'no-leader',
  'node-no-lease',
  'check-failed',
  'object-index-failing',
  'gateway-not-ready',
  'gateway-errors',
] as const;

function host(month: Month, prng: Prng): Fault {
  const { cluster } = month;
  const node = pick(prng, mortalNodes(month));
  const becomesLeader = prng.chance(0.5);
  return {
    code: 'node-down',
    subjects: [node],
    consequences: ELECTION,
    aftermath: FAILED_RUNS,
    async strike() {
      // The election belongs to the fault, because health can report it.
      if (becomesLeader) await cluster.json('cluster', 'transfer-leader', node);
      await eventually(`the host of ${node} is down`, () => {
        const processes = cluster.processesOf(node);
        // A supervisor that outlived its child would log a crash.
        for (const { pid } of processes) signalProcess(pid, 'SIGSTOP');
        for (const { pid } of processes) signalProcess(pid, 'SIGKILL');
        return processes.length === 0;
      });
    },
    async repair() {
      await cluster.startFront(node);
      await cluster.start(node);
    },
  };
}

function osd({ ceph }: Month, prng: Prng): Fault {
  const directory = dirname(ceph.confFile);
  const { osdPids } = describeCeph(directory);
  const number = prng.below(osdPids.length);
  const pid = osdPids[number];
  if (!pid) throw new Error(`osd.${number} has exited without a fault`);
  return {
    code: 'osd-down',
    subjects: [`osd.${number}`],
    consequences: [],
    aftermath: [],
    strike: () => process.kill(pid, 'SIGKILL'),
    repair: () => startCeph({ directory, osds: osdPids.length }),
  };
}

function quorum(month: Month): Fault {
  const nodes = mortalNodes(month);
  const signal = (name: NodeJS.Signals) => {
    for (const node of nodes) month.cluster.signalControl(node, name);
  };
  return {
    code: 'no-quorum',
    subjects: nodes,
    consequences: ['node-down', ...ELECTION],
    aftermath: FAILED_RUNS,
    strike: () => signal('SIGSTOP'),
    repair: () => signal('SIGCONT'),
  };
}

function fullStore({ ceph, cluster }: Month): Fault {
  return {
    code: 'store-full',
    subjects: [],
    consequences: ['gateway-errors', 'class-full', 'move-waiting'],
    aftermath: FAILED_RUNS,
    clientError: 'no-space',
    strike: () => setFull(ceph, true),
    async repair() {
      await setFull(ceph, false);
      for (const node of cluster.names)
        await eventually(`${node} has free space`, async () => (await cluster.status(node)).store.availableBytes !== 0);
    },
  };
}

/** The leader's own repeat of the failed run must clear the finding. */
function backupTarget({ cluster, diskBackups: { name, target } }: Month): Fault {
  const away = `${target}.away`;
  return {
    code: 'schedule-failing',
    // A run that was under way waits for the target instead of failing.
    alternative: 'backup-waiting',
    subjects: [name],
    consequences: ['backup-waiting'],
    aftermath: [],
    async strike() {
      renameSync(target, away);
      await cluster
        .admin(cluster.names[0]!)
        .request('runSchedule', { name })
        .catch((error: unknown) => {
          // The day's run is in flight.
          if (!(error instanceof ArchipelagoError && error.code === 'in-use')) throw error;
        });
    },
    repair: () => renameSync(away, target),
  };
}

/** The leader's clock jumps ahead or back, in turns. The day's runs start with the wrong time. */
function clock(month: Month, prng: Prng): Fault {
  const node = pick(prng, mortalNodes(month));
  const direction = (month.seed + month.count('clockJumps')) % 2 === 0 ? 1 : -1;
  return {
    code: 'clock-skew',
    subjects: [node],
    consequences: ELECTION,
    aftermath: [],
    precedesWork: true,
    async strike() {
      await month.cluster.json('cluster', 'transfer-leader', node);
      await setClock(month, node, direction * CLOCK_JUMP_SECONDS);
    },
    repair: () => setClock(month, node, 0),
  };
}

export const FAULTS = { host, osd, quorum, clock, 'full-store': fullStore, 'backup-target': backupTarget };
export type FaultKind = keyof typeof FAULTS;
