/**
 * Serves the `diagnostics` operation: measures this node, and collects the measurements of the others. It needs no
 * quorum.
 */

import { readFileSync } from 'node:fs';
import type { DiagnosticsView, NodeDiagnostics, NodeMeasurements } from '../../api/diagnostics.ts';
import type { ClockReading } from '../../api/health/rules/clock.ts';
import type { Clock } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { FanoutRelay } from '../../cluster/fanout/relay.ts';
import type { LeaderWorkers } from '../../cluster/leader-workers.ts';
import { NODE_METHODS, type NodeMethods } from '../../cluster/protocol.ts';
import { gatewayUrl, listenerUrl } from '../../daemon/announced.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { isUnprotectedPort } from '../../daemon/http-access.ts';
import { openFileLimit } from '../../daemon/open-files.ts';
import type { Registry } from '../../registry/index.ts';
import type { ResultOf } from '../../rpc/index.ts';

/** A paused node must not delay the health assessment. */
const CLOCK_TIMEOUT_MS = 1000;
const MAX_SYNCS = 20;
const MAX_SYNC_AGE_MS = 15 * 60_000;

export interface DiagnosticsOptions {
  readonly config: Pick<NodeConfig, 'name' | 'file' | 'gc' | 'http' | 'objects'>;
  readonly registry: Pick<Registry, 'collection' | 'removals' | 'nodes'>;
  readonly links: () => Pick<ClusterLinks, 'memberNames'>;
  readonly relay: Pick<FanoutRelay, 'gather'>;
  readonly workers: Pick<LeaderWorkers, 'status'>;
  readonly dataPid: () => number | null;
  readonly clock: Clock;
}

export class Diagnostics {
  private readonly options: DiagnosticsOptions;
  /** The metrics histogram is cumulative, so it shows neither a recent slowdown nor the recovery from one. */
  private readonly syncs: { readonly atMs: number; readonly elapsedMs: number }[] = [];

  constructor(options: DiagnosticsOptions) {
    this.options = options;
  }

  logSynced(elapsedMs: number): void {
    if (this.syncs.push({ atMs: this.options.clock.nowMs(), elapsedMs }) > MAX_SYNCS) this.syncs.shift();
  }

  measure(): ResultOf<NodeMethods, 'measure'> {
    const { config, clock, dataPid } = this.options;
    const recent = this.syncs.filter(({ atMs }) => clock.nowMs() - atMs <= MAX_SYNC_AGE_MS);
    const workers = this.options.workers.status();
    return {
      logSyncsMs: recent.map(({ elapsedMs }) => elapsedMs),
      openFileLimits: openFileLimits(dataPid()),
      gcIntervalMs: config.gc.intervalMs,
      ...(isUnprotectedPort(config.http) && { unprotectedAdminUrl: listenerUrl(config.http.listen!) }),
      ...(config.objects?.trustedProxies === null && { lacksTrustedProxies: true as const }),
      ...(workers && { workers }),
      wallMs: clock.wallMs(),
    };
  }

  async view(): Promise<DiagnosticsView> {
    const { config, registry, links } = this.options;
    const { wallMs: _, ...own } = this.measure();
    const others = await this.measurePeers(links().memberNames(), NODE_METHODS.measure.timeoutMs);
    const { suspended = false, wanted, cycle } = registry.collection();
    return {
      configFile: config.file,
      urls: { admin: config.http.listen && listenerUrl(config.http.listen), gateway: gatewayUrl(config.objects) },
      members: registry.nodes().map(({ name, controlAddresses }) => ({ name, addresses: [...controlAddresses] })),
      gc: { suspended, pending: wanted > cycle || registry.removals.size > 0 },
      nodes: [{ name: config.name, ...own, clockOffsetMs: 0, roundTripMs: 0 }, ...others],
    };
  }

  /** Returns the clocks of this node, and of those of `nodes` that respond. Never rejects. */
  readonly clocks = async (nodes: readonly string[]): Promise<ClockReading[]> => [
    { name: this.options.config.name, clockOffsetMs: 0, roundTripMs: 0 },
    ...(await this.measurePeers(nodes, CLOCK_TIMEOUT_MS)),
  ];

  /** Omits the nodes that do not respond, which `doctor` reports. */
  private async measurePeers(nodes: readonly string[], timeoutMs: number): Promise<NodeDiagnostics[]> {
    const { config, relay, clock } = this.options;
    const names = nodes.filter((name) => name !== config.name);
    const calls = names.map((node) => ({ node, parameters: {} }));
    const outcomes = await relay.gather({ method: 'measure', calls, timeoutMs });
    const endMs = clock.wallMs();
    return outcomes.flatMap((outcome, place) => {
      if ('error' in outcome) return [];
      const { value, roundTripMs, ageMs } = outcome;
      const { wallMs, ...measurements } = value as ResultOf<NodeMethods, 'measure'>;
      const clockOffsetMs = wallMs + roundTripMs / 2 - (endMs - ageMs);
      return { name: names[place]!, ...measurements, clockOffsetMs, roundTripMs };
    });
  }
}

function openFileLimits(dataPid: number | null): NodeMeasurements['openFileLimits'] {
  const limits: NodeMeasurements['openFileLimits'] = [{ process: 'control', limit: openFileLimit('self') }];
  if (dataPid === null) return limits;
  try {
    limits.push({ process: 'data', limit: openFileLimit(dataPid) });
    const frontPid = Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${dataPid}/status`, 'latin1'))?.[1]);
    if (frontPid !== process.pid) limits.push({ process: 'front', limit: openFileLimit(frontPid) });
  } catch {
    // The process has just exited.
  }
  return limits;
}
