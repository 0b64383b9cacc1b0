/** Supervises one process of the object gateway, and serves its queries. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { ArchipelagoError, Clock, Log } from '../../base/index.ts';
import { type GatewayControlMethods, type GatewayMethods, OBJECT_GATEWAY } from '../../cluster/objects-methods.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { OBJECT_ENVIRONMENT, OBJECT_NODE_FLAGS } from '../../daemon/flags.ts';
import { Supervisor } from '../../daemon/supervisor.ts';
import type { CredentialService, DamageCommand, RequestBudgets } from '../../objects/index.ts';
import { type Registry, type RegistryChange, refuseDoubtful } from '../../registry/index.ts';
import type { Channel, Handlers, MessagePort } from '../../rpc/index.ts';
import { isSnapshotOf, snapshotPage, snapshotTotals } from '../accounts/snapshots.ts';
import type { NodeReadiness } from './node-readiness.ts';
import type { GatewaySocket } from './socket.ts';
import { UserChangeLog } from './user-changes.ts';
import { findAbsent, hasActiveUsers, lookUpUser } from './user-lookups.ts';

export interface ObjectChildOptions {
  readonly config: NodeConfig;
  readonly registry: Registry;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

/** What the processes of a gateway share. */
interface GatewayGroup {
  readonly socket: GatewaySocket;
  /** Null without a rate limit. */
  readonly budgets: RequestBudgets | null;
  readonly readiness: Pick<NodeReadiness, 'problem'>;
  readonly changeDamage: (command: DamageCommand) => Promise<unknown>;
  readonly credentials: () => CredentialService;
  /** Called after a process has exited and released the socket. */
  readonly exited: (child: ObjectChild) => void;
}

export class ObjectChild extends Supervisor<GatewayControlMethods, GatewayMethods> {
  protected readonly peer = OBJECT_GATEWAY;
  private readonly options: ObjectChildOptions;
  private readonly group: GatewayGroup | null;
  /** Unlike `channel`, it is set together with the first notice, so that the process misses no change. */
  private notified: Channel<GatewayControlMethods, GatewayMethods> | null = null;
  private userChanges: UserChangeLog | null = null;
  private starting: Promise<void> | null = null;
  /** The last process that has begun to listen. */
  private listening: Channel<GatewayControlMethods, GatewayMethods> | null = null;

  /** Without a group, it only serves queries. */
  constructor(options: ObjectChildOptions, group: GatewayGroup | null = null) {
    super(options);
    this.options = options;
    this.group = group;
  }

  override get isStarted(): boolean {
    return this.channel !== null && this.channel === this.listening;
  }

  /** Resolves when the first process listens, or has failed. */
  async start(): Promise<void> {
    if (!this.stopping) await this.launch().catch(() => undefined); // logged, and the next attempt follows
    await this.starting;
  }

  protected async spawn(env: NodeJS.ProcessEnv): Promise<{ pid: number; port: MessagePort }> {
    const { socket, exited } = this.group!;
    const descriptors = await socket.acquire();
    try {
      const child = fork(new URL('../../node/objects/main.ts', import.meta.url), {
        execArgv: [...OBJECT_NODE_FLAGS],
        env: { ...OBJECT_ENVIRONMENT, ...env },
        // The last entries become `LISTENER_DESCRIPTOR` and `FILES_DESCRIPTOR`.
        stdio: ['inherit', 'inherit', 'inherit', 'ipc', ...descriptors],
      });
      await once(child, 'spawn');
      child.once('disconnect', () => {
        socket.release();
        exited(this);
      });
      // The node may have begun to stop during the waits.
      if (this.stopping) child.kill('SIGKILL');
      return { pid: child.pid!, port: child };
    } catch (error) {
      socket.release();
      throw error;
    }
  }

  /** Does not wait for `start`: the gateway holds back requests until it has opened the store. */
  protected async initialize(channel: Channel<GatewayControlMethods, GatewayMethods>): Promise<void> {
    const { config } = this.options;
    const error = this.group?.socket.pageError;
    if (error) this.log.error({ error }, 'the object gateway starts without the files page');
    this.starting = channel.request('start', error ? { ...config, files: null } : config).then(
      () => {
        this.listening = channel;
        this.resetBackoff();
      },
      ({ code, message, hint }: ArchipelagoError) => {
        this.log.error({ code, error: message, hint }, 'the object gateway could not be started: retrying');
        this.startError = message;
        this.kill();
      },
    );
    this.notified = channel;
    this.registryChanged({ kind: 'reset' });
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind === 'damage') this.notified?.notify('damageChanged', change);
    if (change.kind === 'reset' || (change.kind === 'eviction' && change.isTotal))
      this.notified?.notify('damageEntries', { entries: this.options.registry.damageEntries() });
  }

  stop(): void {
    this.stopping = true;
    this.kill();
  }

  protected readonly handlers: Handlers<GatewayControlMethods> = {
    user: async ({ account, name }) => {
      const registry = await this.current();
      const found = lookUpUser(registry, account, name);
      const history = `${this.options.config.clusterId} ${registry.incarnation}`;
      return found && { ...found, history };
    },
    userChanges: async ({ since }) => {
      const registry = await this.current();
      this.userChanges ??= new UserChangeLog(registry);
      return this.userChanges.since(since);
    },
    changeCredentials: (call) => this.group!.credentials().change(call),
    resetAccountKeys: (reset) => this.group!.credentials().reset(reset),
    signOut: (call) => this.group!.credentials().signOut(call),
    findLinkedUser: (query) => this.group!.credentials().findLinkedUser(query),
    members: ({ account }) => this.group!.credentials().members(account),
    labelPeople: (call) => this.group!.credentials().people.labels(call),
    findAddress: (call) => this.group!.credentials().people.findAddress(call),
    checkGrantees: (query) => this.group!.credentials().people.checkGrantees(query),
    hiddenShares: (call) => this.group!.credentials().people.hiddenShares(call),
    readiness: () => this.group!.readiness.problem(),
    takeRequests: ({ budget }) => this.group!.budgets!.take(budget),
    changeDamage: (command) => this.group!.changeDamage(command),
    level: () => this.options.registry.level,
    hasUsers: async ({ account, forTemporaryUrl }) => hasActiveUsers(await this.current(), account, forTemporaryUrl),
    findAbsent: async ({ names }) => findAbsent(await this.current(), names),
    tokenSecret: async () => (await this.current()).tokenSecret,
    snapshots: async ({ account, after }) => snapshotPage(await this.current(), account, after),
    snapshotTotals: async ({ account }) => snapshotTotals(await this.current(), account),
    snapshot: async ({ account, name }) => {
      const record = (await this.current()).byName(name);
      if (record === null || !isSnapshotOf(record, account)) return null;
      refuseDoubtful(record);
      return record;
    },
  };

  private async current(): Promise<Registry> {
    await this.options.barrier();
    return this.options.registry;
  }
}
