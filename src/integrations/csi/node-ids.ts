/** Translates between CSI node ids, which Kubernetes stores, and the members of the cluster. */
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { stemOfHost, stemOfMember } from '../kubernetes/member-names.ts';

/** kubelet waits two minutes for NodeGetInfo. */
const JOIN_TIMEOUT_MS = 100_000;
const POLL_MS = 500;

export interface NodeIds {
  /** The id of this host. */
  own(): Promise<string>;
  /** The member for which a volume that is published to this id must be opened. */
  memberOf(nodeId: string): Promise<string>;
  /** Whether the member is, or has been, that of this id. */
  includes(nodeId: string, member: string): boolean;
  /** Returns a function that gives the ids of members. Absent if an id never gets another member. */
  reverseLookup?(): Promise<(members: readonly string[]) => string[]>;
}

/** With the host package, an id is the member's name. */
export function memberIds(api: AdminRequest): NodeIds {
  return {
    own: async () => (await api('identity')).name,
    memberOf: async (nodeId) => nodeId,
    includes: (nodeId, member) => member === nodeId,
  };
}

/** With the Helm chart, an id is the host's name, because a host that has lost its state joins as a new member. */
export function hostIds(api: AdminRequest, host: string, clock: Clock): NodeIds {
  return {
    /** Waits while a new host joins. A failed registration would restart the registrar with a growing delay. */
    async own() {
      const retry = { clock, timeoutMs: JOIN_TIMEOUT_MS, intervalMs: POLL_MS, retryOn: () => true };
      await retryUntil(retry, () => api('identity'));
      return host;
    },

    /** A member without a lease may be the predecessor of one that is about to join. */
    async memberOf(nodeId) {
      const { node, up } = await api('nodeOfHost', { host: nodeId });
      if (up) return node;
      throw new ArchipelagoError('unavailable', `the node ${node} of host ${nodeId} is down`);
    },

    includes: (nodeId, member) => stemOfMember(member) === stemOfHost(nodeId),

    async reverseLookup() {
      const hosts = new Map((await api('listHosts')).flatMap((each) => each.nodes.map((node) => [node, each.host])));
      return (members) => members.flatMap((member) => hosts.get(member) ?? []);
    },
  };
}
