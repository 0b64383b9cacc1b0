/** Creates and redeems invitations. The registry stores only a hash of the secret, which is in the token. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { InvitationView, OpenInvitation } from '../../api/admin.ts';
import { ArchipelagoError, type Clock, supports } from '../../base/index.ts';
import { bootId } from '../../daemon/boot-id.ts';
import type { FirstMember, NodeConfig } from '../../daemon/config.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import type { NonMemberService } from '../../net/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import { propose, type Registry, SMALL_CLUSTER_NODES } from '../../registry/index.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import {
  decodePeerRequest,
  encodeJson,
  encodeToken,
  type JoinRequest,
  type JoinResponse,
  type Standing,
} from '../joining.ts';
import { type Membership, namesIn } from './membership.ts';

const SECRET_BYTES = 24;
const ID_BYTES = 9;
const DEFAULT_EXPIRY_MS = 3_600_000;
const PROPOSE_TIMEOUT_MS = 10_000;
const BARRIER_TIMEOUT_MS = 5_000;
/** Keeps a token short enough for a terminal. One reachable member is enough to join. */
const MAX_TOKEN_MEMBERS = 5;

export interface InvitationsOptions {
  readonly config: NodeConfig;
  readonly raft: () => RaftNode | null;
  readonly registry: Registry;
  readonly links: () => ClusterLinks;
  readonly membership: () => Membership | null;
  readonly clock: Clock;
}

export class Invitations implements NonMemberService {
  private readonly options: InvitationsOptions;

  constructor(options: InvitationsOptions) {
    this.options = options;
  }

  async invite({ expiresMs }: { expiresMs: number | null }): Promise<InvitationView> {
    const { config, clock } = this.options;
    if (config.store.kind === 'memory') {
      throw new ArchipelagoError('conflict', "the store 'memory' takes one node only", {
        hint: "use the store 'file' for a cluster of several nodes",
      });
    }
    const nowMs = Math.floor(clock.wallMs());
    const expiresAtMs = nowMs + (expiresMs ?? DEFAULT_EXPIRY_MS);
    const id = randomBytes(ID_BYTES).toString('base64url');
    const secret = randomBytes(SECRET_BYTES).toString('base64url');
    const command = { type: 'invite', invitation: { id, secretHash: hashOf(secret), expiresAtMs }, nowMs } as const;
    await propose<'invite', { timeoutMs: number }>(this.raft(), command, { timeoutMs: PROPOSE_TIMEOUT_MS });
    const expiresAt = new Date(expiresAtMs).toISOString();
    const members = this.tokenMembers();
    const isOfOneHost = config.store.kind === 'file' && !config.store.sharedDirectory;
    const host = isOfOneHost ? { host: bootId() } : {};
    return {
      id,
      token: encodeToken({
        cluster: config.clusterId,
        invitation: id,
        secret,
        expiresAt,
        // The disk cache is local to this node. JSON omits the undefined keys.
        store: {
          ...config.store,
          ...(config.store.kind === 'rados' && { diskCache: undefined, diskCacheBytes: undefined }),
        },
        ...host,
        members,
      }),
      expiresAt,
    };
  }

  open(): OpenInvitation[] {
    const { clock, registry } = this.options;
    return registry.openInvitations(clock.wallMs()).map(viewOf);
  }

  async revoke(id: string): Promise<OpenInvitation> {
    return viewOf(
      await propose<'revokeInvitation', { timeoutMs: number }>(
        this.raft(),
        { type: 'revokeInvitation', invitationId: id },
        { timeoutMs: PROPOSE_TIMEOUT_MS },
      ),
    );
  }

  /** Returns the members for a token. This node comes first, because it has already applied the invitation. */
  private tokenMembers(): { name: string; peerId: string; addresses: string[] }[] {
    const { config, registry } = this.options;
    const links = this.options.links();
    const rank = (name: string) => (name === config.name ? 0 : links.isConnected(name) ? 1 : 2);
    return registry
      .nodes()
      .sort((a, b) => rank(a.name) - rank(b.name))
      .slice(0, MAX_TOKEN_MEMBERS)
      .map(({ name, peerId, controlAddresses }) => ({ name, peerId, addresses: [...controlAddresses] }));
  }

  // ---- non-member peers ----

  /** Admits removed nodes, so that they learn of their removal, and any peer while an invitation is open. */
  admits(peerId: string): boolean {
    const { registry, clock } = this.options;
    return (
      registry.openInvitations(clock.wallMs()).length > 0 ||
      registry.removedNodes().some((removed) => removed.peerId === peerId) ||
      registry.isForgottenPeer(peerId)
    );
  }

  async handle(peerId: string, bytes: Uint8Array): Promise<Uint8Array> {
    const request = decodePeerRequest(bytes);
    const { clusterId } = this.options.config;
    if (request.cluster !== clusterId) {
      throw new ArchipelagoError('forbidden', `this is a node of another cluster, ${clusterId}`, {
        hint: 'use a token of the cluster to join',
      });
    }
    return encodeJson(request.ask === 'standing' ? this.standing(peerId) : await this.join(peerId, request));
  }

  private standing(peerId: string): Standing {
    const { registry, membership } = this.options;
    if (registry.isForgottenPeer(peerId)) return { removed: true };
    const sender = [...registry.nodes(), ...registry.removedNodes()].find((each) => each.peerId === peerId);
    // Any peer is admitted while an invitation is open, and only members may learn the voters.
    return (sender && membership()?.standingOf(sender.name)) ?? { removed: false };
  }

  private async join(peerId: string, request: JoinRequest): Promise<JoinResponse> {
    const { registry, clock } = this.options;
    const raft = this.raft();
    // Another node may have just created or redeemed the invitation.
    await raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    const { name, control, data, invitation, secret, version } = request;
    const secretHash = hashOf(secret);
    const known = registry.node(name);
    // Checked before proposing, so that a peer that guesses secrets cannot fill the Raft log.
    if (known?.peerId !== peerId && !this.isOpen(invitation, secretHash)) {
      throw new ArchipelagoError('forbidden', 'the token was used, or has expired', {
        hint: 'create another one with `archipelago cluster invite`',
      });
    }
    if (known === null && namesIn(raft.coreStatus().configuration).has(name)) {
      throw new ArchipelagoError('exists', `there is a node '${name}' already`, { hint: 'choose another name' });
    }
    const command = {
      type: 'redeem',
      invitationId: invitation,
      secretHash,
      nowMs: Math.floor(clock.wallMs()),
      name,
      peerId,
      controlAddresses: [control],
      dataAddresses: [data],
      version,
    } as const;
    await propose<'redeem', { timeoutMs: number }>(raft, command, { timeoutMs: PROPOSE_TIMEOUT_MS });
    const { config } = this.options;
    const isSealed = keyFileOf(config.store) !== undefined && supports(registry.level, 'sealedFiles');
    const tables = { raft: { ...config.raft }, lease: { ...config.lease } };
    return { members: this.listFirstMembers(name), ...tables, ...(isSealed && { sealed: true }) };
  }

  private isOpen(id: string, secretHash: string): boolean {
    const { registry, clock } = this.options;
    const found = registry.openInvitations(clock.wallMs()).find((each) => each.id === id);
    return found !== undefined && timingSafeEqual(Buffer.from(found.secretHash), Buffer.from(secretHash));
  }

  /**
   * Returns the members with one control and one data address each, as node.toml lists them. Of a large cluster, it
   * returns the new node, the voters and some learners: the new node finds the rest in the registry.
   */
  private listFirstMembers(joiner: string): FirstMember[] {
    const { registry, config } = this.options;
    const first = (config.bootstrap ?? config.join)?.members ?? [];
    const members = new Map(
      first.filter(({ name }) => !registry.wasRemoved(name)).map((member) => [member.name, member]),
    );
    for (const { name, peerId, controlAddresses, dataAddresses } of registry.nodes()) {
      const [control] = controlAddresses;
      const [data] = dataAddresses;
      if (control !== undefined && data !== undefined) members.set(name, { name, peerId, control, data });
    }
    if (members.size <= SMALL_CLUSTER_NODES) return [...members.values()];
    const { voters, outgoing } = this.raft().coreStatus().configuration;
    const preferred = new Set([...voters, ...outgoing, joiner, ...members.keys()]);
    return [...preferred].flatMap((name) => members.get(name) ?? []).slice(0, SMALL_CLUSTER_NODES);
  }

  private raft(): RaftNode {
    const raft = this.options.raft();
    if (raft === null)
      throw new ArchipelagoError('unavailable', 'this node is still starting', { hint: 'try again in a second' });
    return raft;
  }
}

function viewOf({ id, expiresAtMs }: { readonly id: string; readonly expiresAtMs: number }): OpenInvitation {
  return { id, expiresAt: new Date(expiresAtMs).toISOString() };
}

function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}
