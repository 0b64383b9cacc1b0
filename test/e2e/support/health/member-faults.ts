import { eventually } from '../../../../chaos/process/wait.ts';
import type { Cluster } from '../cluster.ts';
import { LAUNCHER } from '../processes.ts';
import { type Fault, freeze, pauseProcess, reconfigure, restart } from './fault.ts';

async function kill(cluster: Cluster, ...nodes: string[]) {
  await cluster.kill(...nodes);
  return () => cluster.up();
}

async function drain(cluster: Cluster, ...flags: string[]) {
  await cluster.json('node', 'drain', 'n2', ...flags);
  return () => cluster.json('node', 'resume', 'n2');
}

/** For three nodes whose directory is a file system. */
export const MEMBER_FAULTS: readonly Fault[] = [
  { name: 'a drain', findings: { 'node-drained': 'note' }, affects: 'n2', cause: drain },
  {
    name: 'maintenance',
    findings: { 'node-maintenance': 'note' },
    affects: 'n2',
    cause: (cluster) => drain(cluster, '--maintenance'),
  },
  { name: 'a dead node', findings: { 'node-down': 'warning' }, affects: 'n3', cause: (cluster) => kill(cluster, 'n3') },
  {
    name: 'a paused majority',
    findings: { 'no-quorum': 'critical', 'check-failed': 'warning' },
    affects: 'n2',
    async cause(cluster) {
      const signalBoth = (signal: NodeJS.Signals) => ['n2', 'n3'].map((node) => cluster.signal(node, signal));
      signalBoth('SIGSTOP');
      return () => signalBoth('SIGCONT');
    },
  },
  {
    name: 'an election whose votes cannot be stored',
    findings: { 'no-leader': 'critical' },
    async cause(cluster) {
      await cluster.json('cluster', 'transfer-leader', 'n3');
      const thaw = await freeze(cluster.directory);
      cluster.signal('n3', 'SIGSTOP');
      return async () => {
        await thaw();
        cluster.signal('n3', 'SIGCONT');
      };
    },
  },
  {
    name: 'a paused data process',
    findings: { 'data-process-failing': 'critical', 'node-no-lease': 'warning' },
    affects: 'n2',
    cause: async (cluster) => pauseProcess(cluster.dataPid('n2')!),
  },
  {
    name: 'two voters in one zone',
    findings: { 'zone-majority': 'warning' },
    affects: 'east',
    async cause(cluster) {
      await reconfigure(cluster, 'n2', { zone: 'east' });
      return reconfigure(cluster, 'n3', { zone: 'east' });
    },
  },
];

/** For one node. */
export const SECOND_NODE: Fault = {
  name: 'a cluster of two nodes',
  findings: { 'single-voter': 'warning' },
  affects: 'n1',
  async cause(cluster) {
    const { token } = await cluster.admin('n1').request('invite');
    await cluster.json('cluster', 'join', token, '--name', 'n3');
    await cluster.start('n3');
    return () => cluster.json('cluster', 'remove', 'n3');
  },
};

/** For one node. */
export const LONELY_JOIN: Fault = {
  name: 'a new node that starts while its cluster is down',
  findings: { 'node-starting': 'critical' },
  via: 'n2',
  async cause(cluster) {
    const { token } = await cluster.admin('n1').request('invite');
    await cluster.json('cluster', 'join', token, '--name', 'n2');
    await cluster.terminate('n1');
    await cluster.start('n2');
    return async () => {
      await cluster.start('n1');
      await eventually('n2 is removed', async () => (await cluster.cli(['cluster', 'remove', 'n2'])).status === 0);
    };
  },
};

/** Upgrades n1 of a cluster of the previous version. The repair completes the upgrade. */
async function beginUpgrade(cluster: Cluster) {
  cluster.launcher = LAUNCHER;
  await restart(cluster, 'n1');
  return async () => {
    for (const node of cluster.names.slice(1)) await restart(cluster, node);
    await cluster.json('cluster', 'upgrade', '--finish');
  };
}

export const PARTIAL_UPGRADE: Fault = {
  name: 'an upgrade of one node',
  findings: { 'versions-mixed': 'warning' },
  affects: 'n3',
  cause: beginUpgrade,
};

export const UNFINISHED_UPGRADE: Fault = {
  name: 'an upgrade that keeps the feature level',
  findings: { 'upgrade-unfinished': 'warning' },
  cause: beginUpgrade,
};

/** For the stopped cluster of a release below the floor. */
export const OLDER_MEMBER: Fault = {
  name: 'a member that is not upgraded',
  findings: { 'upgrade-blocked': 'critical' },
  affects: 'n3',
  async cause(cluster) {
    for (const node of ['n1', 'n2']) await cluster.start(node);
    return () => cluster.up();
  },
};
