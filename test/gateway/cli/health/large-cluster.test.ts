/** `cluster status` with 300 nodes. */
import { expect, it } from 'vitest';
import { assessed } from '../../../../chaos/fixtures/health-facts.ts';
import { briefClusterReport } from '../../../../src/gateway/cli/health/large-cluster.ts';
import { clusterReport } from '../../../../src/gateway/cli/views.ts';
import { largeClusterView } from '../../../support/large-cluster.ts';

const view = assessed(largeClusterView());

it('lists the voters, some failed learners and the zones', () => {
  expect(briefClusterReport(view)).toMatchInlineSnapshot(`
    "WARNING [node-down] Nodes host201, host202, host203, host204, host205 and 95 more are down or unreachable.
      Remedy: Check the network, and start host201, host202, host203, host204, host205 and 95 more:
              \`systemctl start archipelago@NODE\` on its host, or \`archipelago up --detach\` for a local
              cluster. If a node is permanently lost, join a replacement with
              \`archipelago cluster invite\`, then run \`archipelago cluster remove NODE\`. Mapped devices
              wait for their node; on its host, \`archipelago volume unmap --force\` ends that.
    WARNING [zone-majority] Zone rack1 holds the majority: it has 4 of 7 votes. The cluster stops if that zone fails.
      Remedy: Run nodes that may vote in at least three zones, and set \`zone\` in each node.toml. The
              votes then spread automatically.

    leader:  host1, term 1
    volumes: 2700
    store:   file /mnt
             256T used, 256T available

    NODE     ROLE     ZONE   UP   LEASE  VOLUMES    CLIENTS  VERSION  PIDS  PEER ID
    host1    voter    rack1  yes  yes          9  9 of 1000  0.7.0    1 2   peer1
    host2    voter    rack1  yes  yes          9  9 of 1000  0.7.0    1 2   peer2
    host3    voter    rack1  yes  yes          9  9 of 1000  0.7.0    1 2   peer3
    host4    voter    rack1  yes  yes          9  9 of 1000  0.7.0    1 2   peer4
    host101  voter    rack2  yes  yes          9  9 of 1000  0.7.0    1 2   peer101
    host102  voter    rack2  yes  yes          9  9 of 1000  0.7.0    1 2   peer102
    host201  voter    rack3  NO   NO           0          -  0.7.0    -     peer201
    host202  learner  rack3  NO   NO           0          -  0.7.0    -     peer202
    host203  learner  rack3  NO   NO           0          -  0.7.0    -     peer203
    host204  learner  rack3  NO   NO           0          -  0.7.0    -     peer204
    host205  learner  rack3  NO   NO           0          -  0.7.0    -     peer205
    host206  learner  rack3  NO   NO           0          -  0.7.0    -     peer206
    host207  learner  rack3  NO   NO           0          -  0.7.0    -     peer207
    host208  learner  rack3  NO   NO           0          -  0.7.0    -     peer208
    host209  learner  rack3  NO   NO           0          -  0.7.0    -     peer209
    host210  learner  rack3  NO   NO           0          -  0.7.0    -     peer210
    host211  learner  rack3  NO   NO           0          -  0.7.0    -     peer211
    283 more learners: archipelago cluster status --all

    ZONE   NODES   UP  VOTERS  VOLUMES  CLIENTS
    rack1    100  100       4      900      900
    rack2    100  100       2      900      900
    rack3    100    0       1        0        0"
  `);
});

it('lists all of 64 nodes', () => {
  const small = { ...view, nodes: view.nodes.slice(0, 64) };
  expect(briefClusterReport(small)).toBe(clusterReport(small));
});
