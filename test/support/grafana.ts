/** The queries of docs/grafana.json, and the known series on which they are tested. */
import { readFileSync } from 'node:fs';

interface Panel {
  readonly id: number;
  readonly title: string;
  readonly targets?: readonly { readonly refId: string; readonly expr: string; readonly legendFormat: string }[];
}

export const DASHBOARD = JSON.parse(readFileSync('docs/grafana.json', 'utf8')) as {
  readonly panels: readonly Panel[];
  readonly templating: { readonly list: readonly { readonly name: string; readonly query: string }[] };
};

export const QUERIES = DASHBOARD.panels.flatMap(({ title, targets = [] }) =>
  targets.map((target) => ({ ...target, name: `${title} ${target.refId}` })),
);

const constant = (value: number) => `${value}x61`;
const perSecond = (rate: number) => `0+${rate * 60}x61`;

/** 100 samples a second: half of them up to `lowSeconds`, and the others up to twice that. */
function buckets(name: string, labels: string, lowSeconds: number): Record<string, string> {
  return {
    [`${name}_bucket{${labels}le="${lowSeconds}"}`]: perSecond(50),
    [`${name}_bucket{${labels}le="${2 * lowSeconds}"}`]: perSecond(100),
    [`${name}_bucket{${labels}le="+Inf"}`]: perSecond(100),
  };
}

function volume(name: string, op: string, iops: number, latencySeconds: number): Record<string, string> {
  const labels = `{volume="${name}",id="${name.length}",op="${op}"}`;
  return {
    [`volume_requests_total${labels}`]: perSecond(iops),
    [`volume_request_seconds_total${labels}`]: perSecond(iops * latencySeconds),
    [`volume_bytes_total${labels}`]: perSecond(iops * 4096),
  };
}

/**
 * The series of node `n1` or `n2`, without the prefix `archipelago_` and the labels that Prometheus adds. The values
 * are in promtool's notation, one per minute for an hour. Where nodes differ, `n2` has twice the value of `n1`.
 */
export function knownSeries(node: 1 | 2): Record<string, string> {
  return {
    [`build_info{version="1",node="n${node}"}`]: constant(1),
    health_status: constant(3 - node),
    [`health_finding{code="fault-${node}",severity="critical"}`]: constant(1),
    [`health_finding{code="risk-${node}",severity="warning"}`]: constant(1),
    lease_valid: constant(1),
    takeovers_total: `0+${node}x61`,
    unclean_volumes: constant(4),
    handover_pause_seconds_sum: perSecond(node / 4),
    handover_pause_seconds_count: perSecond(2),
    nbd_clients: constant(5 * node),
    raft_has_leader: constant(node - 1),
    raft_leader_changes_total: `0+${node}x61`,
    'raft_proposals_total{result="applied"}': perSecond(3 * node),
    ...buckets('raft_log_sync_seconds', '', 25 * node),
    cluster_voters: constant(3),
    cluster_voters_up: constant(node),
    'link_rtt_seconds{peer="n3"}': constant(node / 4),
    'io_seconds_count{op="read"}': perSecond(100 * node),
    'io_seconds_count{op="flush"}': perSecond(10 * node),
    ...buckets('io_seconds', 'op="read",', 50),
    ...buckets('io_seconds', 'op="flush",', 100),
    'io_bytes_total{op="write"}': perSecond(1000 * node),
    'io_bytes_total{op="zero"}': perSecond(9999),
    'io_errors_total{op="write",code="no-space"}': perSecond(node),
    io_oldest_seconds: constant(7 * node),
    ...volume('db', 'read', 10 * node, 0.25),
    ...volume('db', 'write', 10 * node, 0.75),
    ...volume('db', 'zero', node, 9),
    ...volume('idle', 'read', 0, 0),
    ...buckets('store_seconds', 'op="write",', 50),
    store_used_bytes: constant(300),
    store_available_bytes: constant(100),
    'class_available_bytes{class="cold"}': constant(70),
    'object_requests_total{op="put_object",status="201"}': perSecond(4 * node),
    'object_received_bytes_total{op="put_object"}': perSecond(20 * node),
    'object_sent_bytes_total{op="put_object"}': perSecond(30 * node),
    'account_used_bytes{account="demo"}': constant(500),
    collection_freed_bytes_total: perSecond(2),
    scrub_damaged: constant(2),
  };
}

/** Returns a series' metric name with the sorted names of its labels, such as `link_up{peer,process}`. */
export function shapeOf(series: string): string {
  const labels = Array.from(series.matchAll(/[{,](\w+)="/g), ([, label]) => label);
  return `${/^\w+/.exec(series)?.[0]}{${labels.sort()}}`;
}
