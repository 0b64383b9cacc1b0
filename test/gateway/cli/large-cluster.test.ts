/** `cluster status` with 300 nodes. */
import { expect, it } from 'vitest';
import { briefClusterReport } from '../../../src/gateway/cli/large-cluster.ts';
import { clusterReport } from '../../../src/gateway/cli/views.ts';
import { assessed } from '../../support/health-facts.ts';
import { largeClusterView } from '../../support/large-cluster.ts';

const view = assessed(largeClusterView());

it('lists the voters, some failed learners and the zones', () => {
  expect(briefClusterReport(view)).toMatchInlineSnapshot(`
    "100 NODES ARE DOWN. Restart each failed node, or replace it if it is permanently lost:
      archipelago cluster invite              join the replacement node first
      archipelago cluster remove NODE
    ZONE rack1 HOLDS THE MAJORITY: it has 4 of 7 votes, so the cluster stops if that zone fails.
      Run nodes that may vote in at least three zones. The votes then spread automatically.

    leader:  host1, term 1
    volumes: 2700
    store:   file /mnt
             256T used, 256T available

    NODE     ROLE     ZONE   UP   LEASE  VOLUMES    CLIENTS  VERSION  PIDS  PEER ID
    host1    voter    rack1  yes  yes          9  9 of 1000  0.4.0    1 2   peer1
    host2    voter    rack1  yes  yes          9  9 of 1000  0.4.0    1 2   peer2
    host3    voter    rack1  yes  yes          9  9 of 1000  0.4.0    1 2   peer3
    host4    voter    rack1  yes  yes          9  9 of 1000  0.4.0    1 2   peer4
    host101  voter    rack2  yes  yes          9  9 of 1000  0.4.0    1 2   peer101
    host102  voter    rack2  yes  yes          9  9 of 1000  0.4.0    1 2   peer102
    host201  voter    rack3  NO   NO           0          -  0.4.0    -     peer201
    host202  learner  rack3  NO   NO           0          -  0.4.0    -     peer202
    host203  learner  rack3  NO   NO           0          -  0.4.0    -     peer203
    host204  learner  rack3  NO   NO           0          -  0.4.0    -     peer204
    host205  learner  rack3  NO   NO           0          -  0.4.0    -     peer205
    host206  learner  rack3  NO   NO           0          -  0.4.0    -     peer206
    host207  learner  rack3  NO   NO           0          -  0.4.0    -     peer207
    host208  learner  rack3  NO   NO           0          -  0.4.0    -     peer208
    host209  learner  rack3  NO   NO           0          -  0.4.0    -     peer209
    host210  learner  rack3  NO   NO           0          -  0.4.0    -     peer210
    host211  learner  rack3  NO   NO           0          -  0.4.0    -     peer211
    283 more learners, 89 of them with a problem: archipelago cluster status --all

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
