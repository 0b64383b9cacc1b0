import { PROBES } from '../../chaos/fixtures/health-facts.ts';
import type { ClusterView, NodeView } from '../../src/api/admin.ts';

/** Returns the status of 300 nodes, `host1` to `host300`. The zone `rack3` is down, and `rack1` has most votes. */
export function largeClusterView(): ClusterView {
  const voters = [1, 2, 3, 4, 101, 102, 201];
  const nodes = Array.from({ length: 300 }, (_, place): NodeView => {
    const up = place < 200;
    return {
      name: `host${place + 1}`,
      peerId: `peer${place + 1}`,
      role: voters.includes(place + 1) ? 'voter' : 'learner',
      zone: `rack${Math.floor(place / 100) + 1}`,
      up,
      lease: up,
      volumes: up ? 9 : 0,
      version: '0.7.0',
      pids: up ? { control: 1, data: [2] } : { control: null, data: [] },
      ...(up && { clients: { attached: 9, limit: 1000 }, probes: PROBES }),
    };
  });
  const store = { kind: 'file', location: '/mnt', usedBytes: 2 ** 48, availableBytes: 2 ** 48 };
  const majorityZone = { zone: 'rack1', votes: 4, all: 7 };
  return {
    leader: 'host1',
    term: 1,
    quorum: true,
    nodes,
    majorityZone,
    level: 7,
    latestLevel: 7,
    volumes: 2700,
    snapshots: 0,
    objectIndex: { state: 'unused', node: null },
    store,
  };
}
