/** Starts the components that make this node a member of its cluster: links, Raft, membership and the lease. */

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { Prng } from '../../base/index.ts';
import { ClusterLinks } from '../../cluster/cluster-links.ts';
import { NodeLeases } from '../../cluster/leases/leases.ts';
import { topologyOf } from '../../cluster/link-plan.ts';
import { exitRefused, exitRemoved } from '../../cluster/membership/exits.ts';
import { LeaderNotice } from '../../cluster/membership/leader-notice.ts';
import { MemberOperations } from '../../cluster/membership/member-operations.ts';
import { Membership } from '../../cluster/membership/membership.ts';
import { endWhenRefused } from '../../cluster/membership/store-hosts.ts';
import { cipherOf } from '../../crypto/sealed-file.ts';
import { systemClock } from '../../daemon/clock.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { loadOrCreateIdentity } from '../../net/index.ts';
import { LevelStorage, RaftNode } from '../../raft/index.ts';
import type { Components } from './components.ts';
import { nodeMethods } from './methods.ts';

export async function startLinks(node: Components): Promise<void> {
  const identity = await loadOrCreateIdentity(node.config.identityFile, node.keys.waitForNodeKey);
  node.links = await ClusterLinks.start({
    ...node.shared,
    identity,
    raftFrame: (from, frame) => node.raft?.receive(from, frame),
    handlers: nodeMethods(node),
    nonMembers: node.invitations,
    agreement: node.hosts,
    topology: () => topologyOf(node.raft, node.membership?.hintedVoters()),
    isExpired: (name) => node.registry.node(name)?.alive === false,
  });
}

/** Takes the lock of `raft/`: afterwards this is the only control process of the node. */
export async function openRaft(node: Components): Promise<void> {
  const { config, log } = node;
  const place = {
    id: config.name,
    directory: config.raftDirectory,
    pin: node.home,
    bootstrap: (config.bootstrap?.members ?? []).map(({ name }) => name),
  };
  const unlock = keyFileOf(config.store) === undefined ? undefined : () => node.keys.waitForNodeKey().then(cipherOf);
  node.raftStorage = await LevelStorage.open({ ...place, log, unlock });
  // A new member would learn the level only from the registry, which has the secrets.
  if (config.join?.sealed && unlock) await node.raftStorage.seal(await unlock());
  node.raft = await RaftNode.open({
    ...place,
    openStorage: async () => node.raftStorage,
    stateMachine: node.registry,
    transport: node.links,
    clock: systemClock,
    log,
    random: new Prng(randomBytes(6).readUIntBE(0, 6)),
    tickMs: config.raft.heartbeatMs,
    heartbeatTicks: 1,
    electionTicks: Math.round(config.raft.electionTimeoutMs / config.raft.heartbeatMs),
    admission: node.admission.granted,
    onLeaderChange: (leader, term) => {
      log.info({ leader, term }, 'leader');
      node.counts.leaderChanged(leader);
      if (node.membership) node.links.replan();
      node.membership?.kick();
      node.services.workers.leaderChanged(leader === config.name);
      node.drainedLeader.leaderChanged(leader === config.name);
      node.leases?.leaderChanged();
      node.admission.termChanged();
      node.events.recorder.leaderChanged(leader);
    },
    onApplied: (index) => {
      node.leases?.applied(index);
      node.events.recorder.applied(index);
    },
    onLoaded: (index) => node.events.recorder.loaded(index),
    onTermStarted: (index, term, leader) => node.events.recorder.termStarted(index, term, leader),
    onVotersChanged: (index, voters, previous) => node.events.recorder.votersChanged(index, voters, previous),
    onProposalEnded: (error) => node.counts.proposalEnded(error),
    onSynced: (elapsedMs) => {
      node.counts.syncs.add(0, elapsedMs);
      node.diagnostics.logSynced(elapsedMs);
    },
    fatal: (error) => {
      log.error({ error: error.message }, 'stopping: the Raft log of this node can no longer be trusted');
      process.exit(1);
    },
  });
}

export function startMembership(node: Components): void {
  const { config, raft, registry, links, log } = node;
  const first = (config.bootstrap ?? config.join)?.members ?? [];
  const shared = { self: config.name, raft, registry, links, clock: systemClock };
  node.leaderNotice = new LeaderNotice({ ...shared, hasJoined: config.join !== null, log });
  node.membership = new Membership({
    ...shared,
    config,
    host: config.host ?? hostname(),
    hasLease: () => node.leases?.valid === true,
    leaderNotice: node.leaderNotice,
    firstMembers: node.addresses.addTo(
      first.map(({ name, peerId, control }) => ({ name, peerId, controlAddresses: [control] })),
    ),
    alone: node.admission.alone,
    log,
    onRemoved: (reportedBy) => exitRemoved(node, reportedBy),
  });
  node.members = new MemberOperations({ ...shared, membership: node.membership });
  endWhenRefused({
    states: () => links.states(),
    isInService: node.isReady,
    clock: systemClock,
    end: (error) => exitRefused(node, error),
  });
}

export function startLeases(node: Components): void {
  const { durationMs, renewMs, driftMs } = node.config.lease;
  node.leases = new NodeLeases({
    ...node.shared,
    timing: { leaseMs: durationMs, driftMs },
    renewMs,
    raft: node.raft,
    send: (leader, heartbeat) => node.links.call(leader, 'heartbeat', node.fanout.reports.addTo(heartbeat), durationMs),
    onLocalHeartbeat: () => node.fanout.reports.refresh(),
    pingData: () => node.liveness.pingData(),
    isDataStopped: () => node.child.isStopped,
    onDeadline: (livenessEpoch, deadlineMs) => node.liveness.notifyDeadline(livenessEpoch, deadlineMs),
  });
}
