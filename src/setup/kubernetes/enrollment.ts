/**
 * Gives a host of the Helm chart its member: the existing one, the first of a new cluster, or one that joins.
 *
 * Invariant: a host creates a cluster only if it is the first voter, has no member, finds no cluster in the store or in
 * the labels of the Nodes, and gets no invitation. Each step can be interrupted. A join that was accepted but not
 * recorded leaves a member that never starts, which the controller removes once the host has another.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { NodePodOptions } from '../../api/host/kubernetes.ts';
import { ArchipelagoError, type Log, pathExists, pause, zoneProblem } from '../../base/index.ts';
import { decodeToken, type JoinToken } from '../../cluster/joining.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { wasRemoved } from '../../daemon/layout.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { requestInvitation } from '../../integrations/kubernetes/admission.ts';
import { KubernetesApi } from '../../integrations/kubernetes/api.ts';
import { newMemberName } from '../../integrations/kubernetes/member-names.ts';
import { loadOrCreateIdentity } from '../../net/index.ts';
import { markUnfinished, UNFINISHED_FILE } from '../host/new-cluster.ts';
import { type JoinEnvironment, requestJoin } from '../local/join-request.ts';
import { refuseUsed } from '../local/new-node.ts';
import { checkNewKey } from '../local/store-key.ts';
import { type MemberIdentity, NodeState } from './node-state.ts';
import {
  findUnlockedCluster,
  refuseLabeledNodes,
  refuseOtherCluster,
  refuseOtherEncryption,
  refuseOtherLocation,
} from './store-checks.ts';

const ZONE_LABEL = 'topology.kubernetes.io/zone';
const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 10_000;
const RECOVERY_GUIDE = 'docs/guides/kubernetes-operations.md';

export interface HostEnrollmentEnvironment extends JoinEnvironment {
  readonly log: Log;
}

export class HostEnrollment {
  private readonly options: NodePodOptions;
  private readonly environment: HostEnrollmentEnvironment;
  private readonly state: NodeState;

  constructor(options: NodePodOptions, environment: HostEnrollmentEnvironment) {
    this.options = options;
    this.environment = environment;
    this.state = new NodeState(options);
  }

  /** Resolves to the configuration of a member. One that exists needs neither Kubernetes nor the controller. */
  async enroll(): Promise<NodeConfig> {
    const { host, voters } = this.options;
    const existing = this.existingMember();
    if (existing !== null) return this.state.write(existing);
    const storeCluster = await this.storeCluster();
    const zone = await this.zone();
    if (storeCluster === null && host === voters[0]) return this.createCluster(zone);
    return this.joinCluster(zone, storeCluster);
  }

  /** Prepares a voter's host for a recovery. Resolves to the command for it, or to null if the host has none. */
  async prepareRecovery(): Promise<string | null> {
    const { state } = this;
    if (!state.isVoter) return null;
    const existing = this.existingMember();
    if (existing !== null) return `archipelago node recover --config ${state.write(existing).file}`;
    const clusterId = await this.storeCluster();
    if (clusterId === null) return null;
    const { file } = state.write({ name: newMemberName(this.options.host), clusterId, zone: await this.zone() });
    return `archipelago cluster restore --config ${file}`;
  }

  /** Returns null after making the directory ready for a new member. */
  private existingMember(): MemberIdentity | null {
    const { state, environment } = this;
    const identity = state.readIdentity();
    const obstacle = identity && this.obstacleTo(identity);
    if (identity !== null && obstacle === null) {
      const { store } = state.planAnyMember();
      refuseOtherLocation(store, identity.store);
      refuseOtherEncryption(store, identity.store);
      return identity;
    }
    if (identity !== null) {
      environment.log.warn({ member: identity.name }, `${obstacle}: this host needs a new member`);
      state.setAside();
    }
    refuseUsed(state.paths.directory, [UNFINISHED_FILE]);
    return null;
  }

  /** Returns the reason why the member in the directory can never run on this host, or null. */
  private obstacleTo(identity: MemberIdentity): string | null {
    const { paths } = this.state;
    if (wasRemoved(paths.directory)) return 'the member was removed from the cluster';
    if (!identity.bootstrap && !identity.join && !pathExists(join(paths.directory, 'raft')))
      return 'the member was prepared for a restore that did not run here';
    if (identity.host === this.options.host) return null;
    // A machine image may include the directory of the worker that it was made from.
    if (identity.voter === false) return `the member is that of host ${identity.host}`;
    throw new ArchipelagoError('conflict', `${paths.directory} has the voter of host ${identity.host}`, {
      hint: 'give the host that name again, or move the directory away so that the host joins as a new member',
    });
  }

  private async createCluster(zone: string | undefined): Promise<NodeConfig> {
    const { state, environment } = this;
    refuseLabeledNodes(await new KubernetesApi(this.options.credentials).nodeMetadata());
    // The controllers of a new installation have no node yet, and so refuse.
    const invitation = await this.invitation().catch(() => null);
    if (invitation !== null) refuseOtherCluster(null, invitation.cluster);
    const { store } = state.planAnyMember();
    const notes = await checkNewKey(keyFileOf(store), store.kind === 'file' ? store.directory : undefined);
    const { self } = await this.newIdentity();
    const clusterId = randomBytes(16).toString('hex');
    markUnfinished(state.paths.directory);
    environment.log.info({ member: self.name, clusterId }, 'the store is empty: creating a cluster');
    for (const note of notes) environment.log.warn({}, note);
    return state.write({ name: self.name, clusterId, zone, bootstrap: { members: [self] } });
  }

  private async joinCluster(zone: string | undefined, knownCluster: string | null): Promise<NodeConfig> {
    const { clock, log } = this.environment;
    let storeCluster = knownCluster;
    for (let delayMs = FIRST_RETRY_MS; ; delayMs = Math.min(2 * delayMs, MAX_RETRY_MS)) {
      const token = await this.invitation().catch((error: unknown) => this.reportWait(error, storeCluster));
      if (token !== null) {
        storeCluster ??= await this.storeCluster();
        refuseOtherLocation(this.state.planAnyMember().store, token.store);
        refuseOtherCluster(storeCluster, token.cluster);
        const identity = await this.redeem(token).catch((error: unknown) => this.reportWait(error, null));
        if (identity !== null) {
          log.info({ member: identity.name }, 'joined the cluster');
          return this.state.write({ ...identity, zone });
        }
      }
      // Many hosts may start at once.
      await pause(clock, randomInt(delayMs / 2, delayMs));
    }
  }

  /** Each attempt has a new name and key, because the cluster may refuse either for good. */
  private async redeem(token: JoinToken): Promise<MemberIdentity> {
    const { key, self } = await this.newIdentity();
    const { members, sealed } = await requestJoin(token, key, self, this.environment);
    return { name: self.name, clusterId: token.cluster, join: { members, ...(sealed && { sealed }) } };
  }

  private async newIdentity() {
    const { directory, identity } = this.state.paths;
    mkdirSync(directory, { recursive: true, mode: 0o750 });
    for (const file of [identity, join(directory, UNFINISHED_FILE)]) rmSync(file, { force: true });
    const key = await loadOrCreateIdentity(identity);
    return { key, self: this.state.firstMember(newMemberName(this.options.host), key.peerId) };
  }

  private async invitation(): Promise<JoinToken> {
    const { voters, address, admission: directory, admissionPort: port, credentials } = this.options;
    const request = { address, directory, port, kubernetes: new KubernetesApi(credentials) };
    const reasons: string[] = [];
    for (const voter of voters) {
      try {
        return decodeToken(await requestInvitation({ ...request, voter }));
      } catch (error) {
        reasons.push(`${voter}: ${ArchipelagoError.from(error, 'requesting an invitation').message}`);
      }
    }
    throw new ArchipelagoError('unavailable', `no controller has given an invitation (${reasons.join('; ')})`);
  }

  private reportWait(error: unknown, storeCluster: string | null): null {
    const { message } = ArchipelagoError.from(error, 'joining');
    const hint =
      storeCluster !== null && this.state.isVoter
        ? `the store has the cluster ${storeCluster}; if its voters are lost, upgrade the release with ` +
          `--set paused=true, and run \`archipelago cluster restore\` as ${RECOVERY_GUIDE} describes`
        : undefined;
    this.environment.log.warn({ error: message, hint }, 'waiting to join the cluster');
    return null;
  }

  private storeCluster(): Promise<string | null> {
    return findUnlockedCluster(this.state.planAnyMember(), this.environment.clock);
  }

  private async zone(): Promise<string | undefined> {
    const { credentials, host } = this.options;
    const zone = (await new KubernetesApi(credentials).node(host)).metadata.labels[ZONE_LABEL];
    return zone !== undefined && zoneProblem(zone) === null ? zone : undefined;
  }
}
