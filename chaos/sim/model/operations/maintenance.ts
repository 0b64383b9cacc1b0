/**
 * What happens to a healthy cluster: garbage collection, drains, restarts, elections, upgrades, backups, and the
 * passing of time.
 */
import { pause } from '../../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../../src/registry/index.ts';
import { Host } from '../../host.ts';
import { checkObject, OBJECT_NAMES } from '../checks.ts';
import { FAILED, type Operation, type Run } from '../run.ts';

export async function collect(run: Run, now = run.random.chance(0.6)): Promise<void> {
  const { cluster, registry } = run;
  run.note('gc run', now ? '--now' : '');
  const { clock } = new Host('operator', cluster.time.scheduler, 1, () => undefined);
  const collecting = async () => {
    const { admin } = run.anyNode();
    const { cycle } = await admin.request('collect', { query: { now } });
    while ((registry.collection().last?.cycle ?? 0) < cycle) await pause(clock, 50);
    return registry.collection().last!;
  };
  const mayFail = run.mayFail('read', ...run.damaged) || cluster.faults.refusesBackups;
  const result = await run.attempt(collecting(), mayFail);
  if (result === FAILED) return;
  run.remark(
    result.error === null
      ? `deleted ${result.freedObjects}`
      : `stopped with ${result.error.code}: ${result.error.message}`,
  );
  if (result.error !== null && !mayFail) run.violate('available', `garbage collection fails: ${result.error.message}`);
  if (result.freedObjects > 0) run.count('gc run that deleted something');
}

async function collectRemovals(run: Run): Promise<void> {
  const { cluster, registry } = run;
  const leader = cluster.nodes.get(cluster.log.leader ?? '');
  if (leader === undefined || registry.removals.size === 0 || registry.awaitsAdoption) return;
  run.note('scoped cycle', `for ${registry.removals.size} removals`);
  await run.attempt(leader.collectRemovals(), run.mayFail('read', ...run.damaged) || cluster.faults.refusesBackups);
}

async function drain(run: Run): Promise<void> {
  const node = run.anyNode();
  const maintenance = run.random.chance(0.3);
  run.note('drain', `${node.name}${maintenance ? ' --maintenance' : ''}`);
  const draining = run.anyNode().admin.request('drainNode', { body: { node: node.name, maintenance } });
  if ((await run.attempt(draining, run.mayFail('read'))) === FAILED) return;
  await checkObject(run, run.pick(OBJECT_NAMES)!, node);
  const hasAlternative = [...run.cluster.nodes.values()].some(({ services }) => !services.drainMark.mode);
  if (hasAlternative && !run.mayFail('read') && run.registry.table()?.owner?.node === node.name) {
    run.violate('available', `the drained node ${node.name} owns the object index`);
  }
  if (run.random.chance(0.4)) await resume(run);
}

async function resume(run: Run): Promise<void> {
  const node = run.pick([...run.cluster.nodes.values()].filter(({ services }) => services.drainMark.mode));
  if (node === undefined) return;
  run.note('resume', node.name);
  await run.succeed(run.anyNode().admin.request('resumeNode', { body: { node: node.name } }));
  if (node.services.drainMark.mode) run.violate('available', `the resumed node ${node.name} is still drained`);
}

export async function restart(run: Run, name = run.anyNode().name): Promise<void> {
  run.note('kill and restart', name);
  await run.succeed(run.cluster.restart(name));
}

async function elect(run: Run): Promise<void> {
  const { name } = run.anyNode();
  if (name === run.cluster.log.leader) return;
  run.note('elect', name);
  run.cluster.elect(name);
}

export async function raiseLevel(run: Run, level: number = LATEST_LEVEL): Promise<void> {
  if (run.registry.level >= level) return;
  run.note('raise level', `to ${level}`);
  await run.succeed(run.anyNode().propose({ type: 'raiseLevel', level }));
}

export async function backUp(run: Run): Promise<void> {
  run.note('cluster backup');
  const backup = await run.succeed(run.anyNode().admin.request('backup'));
  run.backupFiles.push({ bytes: Buffer.from(backup.content, 'base64'), state: run.cluster.log.stateAt(backup) });
}

/** One second lets the registry backup catch up; minutes close upload generations and checkpoint the object index. */
export async function wait(run: Run, seconds = run.pick([1, 1, 1, 1, 1, 1, 5, 15, 130, 700])!): Promise<void> {
  run.note('wait', `${seconds} s`);
  await run.cluster.time.pass(seconds * 1000);
}

/** Follows most removals, instead of being drawn. */
export const SCOPED_CYCLE: Operation = { name: 'scoped cycle', weight: 0, perform: collectRemovals };

export const MAINTENANCE: readonly Operation[] = [
  { name: 'gc run', weight: 6, perform: collect },
  { name: 'drain', weight: 2, perform: drain },
  { name: 'kill and restart', weight: 2, perform: restart },
  { name: 'elect', weight: 2, perform: elect },
  { name: 'raise level', weight: 0.5, perform: raiseLevel },
  { name: 'cluster backup', weight: 2, perform: backUp },
  { name: 'wait', weight: 8, perform: wait },
];
