/** Connects the admin API and the metrics to the components. */

import { SERVED_WHILE_WAITING } from '../../api/floor.ts';
import { systemClock } from '../../daemon/clock.ts';
import { isUnprotectedPort } from '../../daemon/http-access.ts';
import { runJob } from '../../daemon/job/run.ts';
import { VERSION } from '../../daemon/version.ts';
import { startHttpServer } from '../../gateway/admin/server.ts';
import { localBasesOf } from '../../recovery/registry-backup/local-bases.ts';
import { AccountList } from '../../services/accounts/handlers.ts';
import { HealthMonitor } from '../../services/health/monitor.ts';
import { NodeMetrics } from '../../services/metrics/metrics.ts';
import { clusterStatus } from '../../services/nodes/cluster-status.ts';
import { adminGate } from '../../services/tokens/gate.ts';
import type { Components } from './components.ts';
import { guardedByFloor } from './floor-guard.ts';
import { guardStreams } from './hang-guard.ts';

export async function serveHttp(node: Components): Promise<void> {
  const { config, raft, links, services, log } = node;
  const { cluster } = services;
  const { clocks } = node.diagnostics;
  const status = () => clusterStatus(cluster, node);
  const health = new HealthMonitor({ cluster, clusterId: config.clusterId, raft, links, clocks, status });
  node.health = health;
  const unguarded = services.createAdmin({
    health,
    raft,
    links,
    invitations: node.invitations,
    members: node.members,
    diagnostics: node.diagnostics,
    events: node.events,
    request: node.requestData,
    files: node.callIndex,
    localBases: localBasesOf(config),
    runJob,
    gatewayStarted: () => node.objectGateway.started(),
    gatewayProbe: () => node.prober?.probes().gateway,
    layOut: (request, job) => node.hang.guard(() => node.objectGateway.layOut(request, job), true),
  });
  const handlers = guardedByFloor(node.floor, guardStreams(node.hang, unguarded), SERVED_WHILE_WAITING);
  node.events.addFeeds(handlers);
  const { socket: socketPath, access, listen, tokenFile } = config.http;
  const isUnprotected = isUnprotectedPort(config.http);
  const metrics = createMetrics(node, health);
  node.http = await startHttpServer({
    handlers,
    jobs: services.jobs,
    socketPath,
    access,
    tcp: listen,
    gate: adminGate({ ...node.shared, tokenFile, isUnprotected, raft, links, audit: node.audit }),
    metrics,
    isReady: node.isReady,
    clock: systemClock,
    log,
    version: VERSION,
  });
}

function createMetrics(node: Components, health: HealthMonitor): NodeMetrics {
  const { registry, raft, links, counts, requestData } = node;
  return new NodeMetrics({
    ...node.shared,
    accounts: new AccountList({ registry, files: node.callIndex, clock: systemClock }),
    seenByGc: () => node.services.gc.seen + node.services.scopedGc.seen,
    skippedByGc: () => node.services.gc.skippedTotal,
    raft,
    links,
    counts,
    liveness: node.liveness,
    drainMark: node.services.drainMark,
    isReady: node.isReady,
    certificates: () => node.prober?.probes().certificates ?? [],
    health: () => health.forScrape(),
    store: () => node.reporter.store(),
    dataStatistics: () => requestData('figures', {}),
    volumeSeries: () => requestData('volumeSeries', { limit: node.config.metrics.maxVolumes }),
    gatewayStatistics: () => node.objectGateway.statistics(),
  });
}
