/** Routes the calls from this node's admin API and from other nodes to the components. */

import { nodeHandlers } from '../../cluster/node-handlers.ts';
import type { NodeMethods } from '../../cluster/protocol.ts';
import type { Handlers } from '../../rpc/index.ts';
import type { Components } from './components.ts';
import { guardedByFloor } from './floor-guard.ts';

/** The timeout of the read barrier in `settle`. */
const SETTLE_TIMEOUT_MS = 2000;

export function nodeMethods(node: Components): Handlers<NodeMethods> {
  return nodeHandlers({
    ...node.shared,
    hasLease: node.isReady,
    request: node.requestData,
    barrier: () => node.raft.readBarrier({ timeoutMs: SETTLE_TIMEOUT_MS }),
    handlers: {
      ...guardedByFloor(node.floor, node.services.methods, ['drainState']),
      ...node.fanout.methods,
      status: () => node.reporter.status(),
      eventHistory: (request) => node.events.recorder.serve(request),
      measure: () => node.diagnostics.measure(),
      health: () => node.health?.recent() ?? null,
      audit: ({ limit }) => node.audit.recent(limit),
      reaches: ({ node: name }) => node.links.isConnected(name),
      findVoters: ({ node: name }) => node.membership?.standingOf(name) ?? { removed: false },
      removeNode: ({ node: name, force }) => node.members.removeForItself(name, force),
      objectLoad: ({ order }) => node.objectGateway.traffic(order),
      releaseGenerations: () => node.objectGateway.releaseGenerations(),
      heartbeat: (heartbeat) => {
        node.fanout.reports.receive(heartbeat.report);
        return node.leases?.renew(heartbeat) ?? null;
      },
    },
  });
}
