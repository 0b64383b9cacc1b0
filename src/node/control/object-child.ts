/** Supervises the object gateway. It starts with the first user, because no client can authenticate before that. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { ArchipelagoError, type Clock, type Log } from '../../base/index.ts';
import { ACCOUNT_LABEL, type Registry, refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import type { Channel, Handlers, MessagePort } from '../../rpc/index.ts';
import type { NodeConfig } from '../config.ts';
import {
  type GatewayControlMethods,
  type GatewayMethods,
  type LayoutRequest,
  OBJECT_GATEWAY,
  type ObjectDisk,
} from '../objects/methods.ts';
import { OBJECT_NODE_FLAGS } from '../runtime.ts';
import { Supervisor } from './supervisor.ts';

export interface ObjectChildOptions {
  readonly config: NodeConfig;
  readonly registry: Registry;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export class ObjectChild extends Supervisor<GatewayControlMethods, GatewayMethods> {
  protected readonly peer = OBJECT_GATEWAY;
  private readonly options: ObjectChildOptions;
  private isLaunched = false;

  constructor(options: ObjectChildOptions) {
    super(options);
    this.options = options;
  }

  /** Starts the gateway if it is needed. Must be called whenever a user may have been added. */
  update(): void {
    const { config, registry } = this.options;
    if (config.objects === null || registry.tokenSecret === null || this.isLaunched || this.stopping) return;
    this.isLaunched = true;
    this.launch().catch(() => undefined); // logged, and the next attempt follows
  }

  /** Makes the gateway lay out the disk in a stored object. */
  async layOut(request: LayoutRequest): Promise<ObjectDisk | null> {
    if (this.options.config.objects === null) {
      throw new ArchipelagoError('unavailable', 'this node runs no object gateway', {
        hint: "use another node, or set 'objects.listen' in node.toml",
      });
    }
    return this.request('layOut', request);
  }

  protected async spawn(env: NodeJS.ProcessEnv): Promise<{ pid: number; port: MessagePort }> {
    const child = fork(new URL('../objects/main.ts', import.meta.url), { execArgv: [...OBJECT_NODE_FLAGS], env });
    await once(child, 'spawn');
    return { pid: child.pid!, port: child };
  }

  /** Does not wait for `start`: the gateway holds back requests until it has opened the store. */
  protected async initialize(channel: Channel<GatewayControlMethods, GatewayMethods>): Promise<void> {
    channel.request('start', this.options.config).then(
      () => this.resetBackoff(),
      ({ code, message, hint }: ArchipelagoError) => {
        this.log.error({ code, error: message, hint }, 'the object gateway could not be started: retrying');
        this.kill();
      },
    );
  }

  /** Makes the object gateway reload its certificate. */
  reload(): void {
    this.channel?.notify('reload', {});
  }

  stop(): void {
    this.stopping = true;
    this.kill();
  }

  protected readonly handlers: Handlers<GatewayControlMethods> = {
    user: async ({ account, name }) => {
      const registry = await this.current();
      const user = registry.user(account, name);
      return user === null || registry.tokenSecret === null ? null : { user, tokenSecret: registry.tokenSecret };
    },
    level: () => this.options.registry.level,
    hasUsers: async ({ account }) => (await this.current()).users().some((user) => user.account === account),
    tokenSecret: async () => (await this.current()).tokenSecret,
    snapshots: async ({ account }) => {
      const records = [...(await this.current()).volumes()].filter((record) => isFileOf(record, account));
      return records.map(({ id, name, sizeBytes, createdAt }) => ({ id, name, sizeBytes, createdAt }));
    },
    snapshot: async ({ account, name }) => {
      const record = (await this.current()).byName(name);
      if (record === null || !isFileOf(record, account)) return null;
      refuseDoubtful(record);
      return record;
    },
  };

  private async current(): Promise<Registry> {
    await this.options.barrier();
    return this.options.registry;
  }
}

function isFileOf({ kind, labels }: VolumeRecord, account: string | null): boolean {
  return kind === 'snapshot' && (account === null || labels[ACCOUNT_LABEL] === account);
}
