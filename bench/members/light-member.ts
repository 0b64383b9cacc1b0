/**
 * A member with the production links, Raft member and lease, and nothing else. It applies no command and stores
 * nothing, so that hundreds fit into a process. The daemons do the same work for it as for a full node.
 */
import { randomInt } from 'node:crypto';
import { EMPTY, type LivenessEpoch, Prng, silentLog } from '../../src/base/index.ts';
import { ClusterLinks, type ClusterLinksOptions } from '../../src/cluster/cluster-links.ts';
import { type JoinToken, sendJoinRequest } from '../../src/cluster/joining.ts';
import { NodeLeases } from '../../src/cluster/leases/leases.ts';
import { StoreHosts } from '../../src/cluster/membership/store-hosts.ts';
import { systemClock as clock } from '../../src/daemon/clock.ts';
import type { NodeConfig } from '../../src/daemon/config.ts';
import { VERSION } from '../../src/daemon/version.ts';
import { ephemeralIdentity, type PeerIdentity, requestAsNonMember } from '../../src/net/index.ts';
import { configurationOf } from '../../src/raft/core/configuration.ts';
import type { LogIndex, Term } from '../../src/raft/core/types.ts';
import { RaftNode } from '../../src/raft/index.ts';
import type { RaftStorage } from '../../src/raft/storage/storage.ts';
import { encodeCommand } from '../../src/registry/codec.ts';
import { type Command, LATEST_LEVEL, Registry } from '../../src/registry/index.ts';

const TIMEOUT_MS = 120_000;
const FIRST_EPOCH = 1 as LivenessEpoch;

export class LightMember {
  /** How often the lease ended before it was renewed. */
  lapses = 0;
  private readonly config: NodeConfig;
  private readonly identity: PeerIdentity;
  private links!: ClusterLinks;
  private raft: RaftNode | null = null;

  private constructor(config: NodeConfig, identity: PeerIdentity) {
    this.config = config;
    this.identity = identity;
  }

  /**
   * `config` is that of a founding member, with another name and address. Like `cluster join`, this does not listen:
   * the voters would repeat a handshake with every member that has not started.
   */
  static async join(config: NodeConfig, token: JoinToken): Promise<LightMember> {
    const identity = await ephemeralIdentity();
    const { cluster, invitation, secret } = token;
    const { peerId, addresses } = token.members[0]!;
    const send = (body: Uint8Array) =>
      requestAsNonMember(identity, 'control', { peerId, addresses, body, timeoutMs: TIMEOUT_MS }, clock);
    await sendJoinRequest(send, {
      ...{ ask: 'join', cluster, invitation, secret },
      ...{ name: config.name, control: config.listen, data: config.listen, version: VERSION },
    });
    return new LightMember(config, identity);
  }

  private startLinks(): Promise<ClusterLinks> {
    const { config, identity } = this;
    const voters = config.bootstrap!.members.map(({ name }) => name);
    return ClusterLinks.start({
      config,
      identity,
      clock,
      log: silentLog,
      raftFrame: (from, frame) => this.raft?.receive(from, frame),
      handlers: {} as ClusterLinksOptions['handlers'],
      nonMembers: { admits: () => false, handle: async () => EMPTY },
      agreement: new StoreHosts(config),
      topology: () => ({ level: LATEST_LEVEL, voters, leader: null }),
      isExpired: () => false,
    });
  }

  /** Resolves when the member has a lease. */
  async start(): Promise<void> {
    this.links = await this.startLinks();
    const { config, links } = this;
    const { name } = config;
    let leases: NodeLeases | null = null;
    const raft = await RaftNode.open({
      id: name,
      directory: '',
      bootstrap: [],
      openStorage: async () => forgetfulStorage(),
      stateMachine: { apply: () => ({ result: EMPTY, changes: [] }), load: () => {} },
      transport: links,
      clock,
      log: silentLog,
      random: new Prng(randomInt(2 ** 32)),
      tickMs: config.raft.heartbeatMs,
      heartbeatTicks: 1,
      electionTicks: Math.round(config.raft.electionTimeoutMs / config.raft.heartbeatMs),
      onLeaderChange: () => leases?.leaderChanged(),
      onApplied: (index) => leases?.applied(index),
      fatal: (error) => {
        throw error;
      },
    });
    this.raft = raft;
    links.setMembers(
      config.bootstrap!.members.map(({ name, peerId, control }) => ({ name, peerId, controlAddresses: [control] })),
    );
    const propose = (command: Command) => raft.propose(encodeCommand(command), { timeoutMs: TIMEOUT_MS });
    await propose({ type: 'placeNode', name, zone: null, voter: false });
    const identity = { name, peerId: links.ownPeerId, controlAddresses: links.addresses, dataAddresses: [] };
    await propose({ type: 'startNode', ...identity, version: VERSION });
    await new Promise<void>((resolve) => {
      leases = this.createLeases(raft, propose, resolve);
    });
  }

  private createLeases(raft: RaftNode, propose: (command: Command) => Promise<unknown>, renewed: () => void) {
    const { name: node, lease } = this.config;
    const status = { lease: true, version: VERSION, control: process.pid, data: [] };
    const clients = { attached: 9, limit: 1000 };
    let livenessEpoch = FIRST_EPOCH;
    let lastDeadlineMs = Number.POSITIVE_INFINITY;
    let isReviving = false;
    // A member that is slow to start may lose its first lease. Null is the leader's response to an expired one.
    const revive = async () => {
      if (isReviving) return;
      isReviving = true;
      await propose({ type: 'reviveNode', node, livenessEpoch });
      leases.begin(++livenessEpoch as LivenessEpoch);
      isReviving = false;
    };
    const leases = new NodeLeases({
      node,
      timing: { leaseMs: lease.durationMs, driftMs: lease.driftMs },
      renewMs: lease.renewMs,
      clock,
      log: silentLog,
      raft,
      registry: new Registry(),
      send: async (leader, heartbeat) => {
        const attachments = { livenessEpoch, sequence: 0, ids: [], clients };
        const report = { node, term: raft.status().term, status, attachments };
        const response = await this.links.call(leader, 'heartbeat', { ...heartbeat, report }, lease.durationMs);
        if (response === null && heartbeat.livenessEpoch === livenessEpoch) void revive();
        return response;
      },
      pingData: async () => {},
      isDataStopped: () => false,
      onDeadline: (_, deadlineMs) => {
        if (clock.nowMs() >= lastDeadlineMs) this.lapses++;
        lastDeadlineMs = deadlineMs;
        renewed();
      },
    });
    leases.begin(livenessEpoch);
    return leases;
  }
}

/** The member never restarts or leads, and the log of a new cluster is too short to need a snapshot. */
function forgetfulStorage(): RaftStorage {
  const origin = { index: 0 as LogIndex, term: 0 as Term, configuration: configurationOf([]) };
  const noSnapshots = () => Promise.reject(new Error('a light member supports no snapshots'));
  const nothing = async () => {};
  return {
    initial: { hardState: { term: origin.term, votedFor: null }, base: origin, entries: [], applied: origin.index },
    starts: 1,
    applied: origin.index,
    readState: async () => [],
    ...{ write: nothing, settle: nothing, close: nothing },
    ...{ view: noSnapshots, stage: noSnapshots, install: noSnapshots },
  };
}
