/**
 * The process that serves files, as its control process sees it. It is started with the first user, since nobody else
 * could sign in, and again whenever it ends. It owns nothing, so nothing has to be proved before another takes its
 * place.
 */
import { type ChildProcess, fork } from 'node:child_process';
import module from 'node:module';
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import { ACCOUNT_LABEL, type Registry, refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import { Channel } from '../channel.ts';
import type { NodeConfig } from '../config.ts';
import type { LayoutRequest, ObjectOrders, ObjectQuestions, SnapshotRow } from '../objects/questions.ts';
import type { Served } from '../protocol.ts';
import { BYTES_ENVIRONMENT, OBJECT_NODE_FLAGS } from '../runtime.ts';
import { exitIfUpgraded } from '../upgrade-guard.ts';

const MIN_RESTART_MS = 100;
const MAX_RESTART_MS = 10_000;

export interface ObjectChildOptions {
  readonly config: NodeConfig;
  readonly registry: Registry;
  /** Until this node has all that is committed. */
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export class ObjectChild {
  private readonly options: ObjectChildOptions;
  private child: ChildProcess | null = null;
  private channel: Channel<ObjectQuestions, ObjectOrders> | null = null;
  private retry: Timer | null = null;
  private restartMs = MIN_RESTART_MS;
  private stopping = false;

  constructor(options: ObjectChildOptions) {
    this.options = options;
  }

  get pid(): number | null {
    return this.child?.pid ?? null;
  }

  /** To be called when users may have come. */
  update(): void {
    const { config, registry } = this.options;
    if (
      config.objects !== null &&
      registry.tokenSecret !== null &&
      this.child === null &&
      this.retry === null &&
      !this.stopping
    )
      this.launch();
  }

  /** Finds the disk that is in a file, and has the owner of the files keep it. */
  async layOut(request: LayoutRequest): Promise<void> {
    if (this.options.config.objects === null) {
      throw new ArchipelagoError('unavailable', 'this node serves no files', {
        hint: "ask another one, or set 'objects.listen' in node.toml",
      });
    }
    if (this.channel === null)
      throw new ArchipelagoError('unavailable', 'the process that serves files is being started', {
        hint: 'try again',
      });
    await this.channel.request('layOut', request);
  }

  private launch(): void {
    const { config, log } = this.options;
    const cache = module.getCompileCacheDir?.();
    const child = fork(new URL('../objects/main.ts', import.meta.url), {
      execArgv: [...OBJECT_NODE_FLAGS],
      env: { ...BYTES_ENVIRONMENT, ...process.env, ...(cache ? { NODE_COMPILE_CACHE: cache } : {}) },
    });
    this.child = child;
    child.once('exit', () => this.exited());
    // It has not begun, and there is no exit.
    child.once('error', () => this.exited());
    this.channel = new Channel(child, this.answers);
    this.channel.request('start', config).then(
      () => {
        this.restartMs = MIN_RESTART_MS;
      },
      (error: ArchipelagoError) => {
        log.error({ code: error.code, error: error.message, hint: error.hint }, 'files are not served: trying again');
        child.kill('SIGKILL');
      },
    );
  }

  private exited(): void {
    if (this.child === null) return;
    this.child = null;
    if (this.stopping) return;
    this.retry = this.options.clock.setTimer(this.restartMs, () => {
      this.retry = null;
      exitIfUpgraded(this.options.log);
      this.update();
    });
    this.restartMs = Math.min(this.restartMs * 2, MAX_RESTART_MS);
  }

  /** Makes the object gateway reload its certificate. */
  reload(): void {
    this.channel?.notify('reload', {});
  }

  stop(): void {
    this.stopping = true;
    this.retry?.cancel();
    this.child?.kill('SIGKILL');
  }

  private readonly answers: Served<ObjectQuestions> = {
    user: async ({ account, name }) => {
      const { registry } = await this.current();
      const user = registry.user(account, name);
      return user === null || registry.tokenSecret === null ? null : { user, tokenSecret: registry.tokenSecret };
    },
    hasUsers: async ({ account }) => (await this.current()).registry.users().some((user) => user.account === account),
    tokenSecret: async () => (await this.current()).registry.tokenSecret,
    snapshots: async ({ account }) => {
      const { registry } = await this.current();
      const rows: SnapshotRow[] = [];
      for (const record of registry.volumes()) {
        if (isFileOf(record, account))
          rows.push({ id: record.id, name: record.name, sizeBytes: record.sizeBytes, createdAt: record.createdAt });
      }
      return rows;
    },
    snapshot: async ({ account, name }) => {
      const record = (await this.current()).registry.byName(name);
      if (record === null || !isFileOf(record, account)) return null;
      refuseDoubtful(record);
      return record;
    },
  };

  private async current(): Promise<{ registry: Registry }> {
    await this.options.barrier();
    return this.options;
  }
}

function isFileOf({ kind, labels }: VolumeRecord, account: string | null): boolean {
  return kind === 'snapshot' && (account === null || labels[ACCOUNT_LABEL] === account);
}
