/**
 * The cost of one health assessment in a large cluster, including the reading of the registry.
 *
 * It runs in one process, with the statuses of 100 nodes and 256 schedules. The calls to other nodes are not included.
 * The results are the mean CPU time of the main thread. The very first run also parses the cron expressions.
 */

import { clusterOf, HEALTHY } from '../chaos/fixtures/health-facts.ts';
import { findProblems } from '../src/api/health/assessment.ts';
import { DOUBT_LABEL } from '../src/base/index.ts';
import { VERSION } from '../src/daemon/version.ts';
import { decodeResult, encodeCommand } from '../src/registry/codec.ts';
import { type Command, type CommandValues, LATEST_LEVEL, Registry } from '../src/registry/index.ts';
import { assessWithMutes, muteOf } from '../src/services/health/mutes.ts';
import { registryFacts } from '../src/services/health/registry-facts.ts';
import type { BenchResult } from './main.ts';
import { figure, note } from './support/figures.ts';

const NODES = 100;
const SCHEDULES = 256;
const RUNS = 100;
const createdAt = new Date(HEALTHY.nowMs).toISOString();
const cluster = clusterOf(Array(NODES).fill({}));

export async function run(): Promise<BenchResult[]> {
  const registry = fill(10_000, 0);
  const results = [measure('10,000 volumes', registry)];
  for (const { id } of registry.volumes()) apply(registry, { type: 'label', id, labels: { [DOUBT_LABEL]: 'stale' } });
  results.push(measure('10,000 doubtful volumes', registry));
  const mutedUntil = new Date(HEALTHY.nowMs + 1000).toISOString();
  for (const problem of findProblems(factsOf(registry)))
    apply(registry, { type: 'muteFinding', mute: muteOf(problem, mutedUntil) });
  results.push(measure('10,000 doubtful volumes, muted', registry));
  return [...results, measure('2,700 volumes with 24 snapshots each', fill(2700, 24))];
}

const factsOf = (registry: Registry) => ({
  cluster,
  leader: HEALTHY.leader,
  ...registryFacts(registry, 'own', HEALTHY.nowMs),
});

function measure(name: string, registry: Registry): BenchResult {
  const meanCpuMs = (runs: number) => {
    const before = process.threadCpuUsage();
    for (let done = 0; done < runs; done++) assessWithMutes(factsOf(registry), registry.mutes());
    const { user, system } = process.threadCpuUsage(before);
    return (user + system) / 1000 / runs;
  };
  note(`${name}: the first run took ${meanCpuMs(1).toFixed(1)} ms`);
  return figure(name, meanCpuMs(RUNS), null, 'ms', { of: 'ours', limit: 10 });
}

function apply<Type extends Command['type']>(
  registry: Registry,
  command: Command & { type: Type },
): CommandValues[Type] {
  const result = decodeResult<Type>(command.type, registry.apply(encodeCommand(command), 1, 1).result);
  if ('error' in result) throw new Error(result.error.message);
  return result.ok;
}

function fill(volumes: number, snapshotsEach: number): Registry {
  const registry = new Registry();
  apply(registry, { type: 'raiseLevel', level: LATEST_LEVEL });
  for (const { name, peerId } of cluster.nodes)
    apply(registry, { type: 'startNode', name, peerId, version: VERSION, controlAddresses: [], dataAddresses: [] });
  const labels = { tier: 'gold' };
  for (let at = 0; at < SCHEDULES; at++) {
    const [scheduleId, cron] = [at.toString(16).padStart(16, '0'), `${at % 60} ${Math.floor(at / 60)} * * *`];
    const schedule = { scheduleId, name: `s${at}`, labels, cron, keep: 24, target: null, createdAt };
    apply(registry, { type: 'createSchedule', schedule });
  }
  const { name: node, livenessEpoch } = registry.nodes()[0]!;
  const fields = { sizeBytes: 2 ** 30, blockSizeBytes: 4 << 20, labels, importer: null, createdAt };
  for (let at = 0; at < volumes; at++) {
    const { id, name, epoch: before } = apply(registry, { type: 'create', name: `vm-${at}`, ...fields });
    if (snapshotsEach > 0) apply(registry, { type: 'acquire', id, node, livenessEpoch, epoch: before });
    const { epoch } = registry.byId(id)!;
    for (let hour = 0; hour < snapshotsEach; hour++) {
      const generation = apply(registry, { type: 'reserveGeneration', id, epoch });
      apply(registry, { type: 'snapshot', id, epoch, generation, name: `${name}@${hour}`, root: null, createdAt });
    }
  }
  return registry;
}
