/** Runs each operation on a backup target in a job process of its own. */

import { lstatSync } from 'node:fs';
import { join } from 'node:path';
import type { TransferProgress } from '../../api/client/transfer-job.ts';
import type { JobControl } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Clock, type ErrorBody, Semaphore } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { nodeJobOptions } from '../../daemon/job/fork.ts';
import type { JobKind } from '../../daemon/job/protocol.ts';
import type { JobOptions, RunJob } from '../../daemon/job/run.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import type { MethodTable } from '../../rpc/index.ts';
import type { KeySharing } from './key-sharing.ts';
import {
  BACKUP_JOB,
  type BackupNode,
  type BackupOperation,
  type BackupOperations,
  classOf,
  type TargetCall,
  type TargetReference,
} from './methods.ts';

/** In the node's directory. Each process reads it, so new credentials need no restart. */
const CREDENTIALS_FILE = 'aws-credentials';
/** Applies to queries and to transfers separately, so that a listing never waits for a backup. Further ones wait. */
const MAX_PROCESSES = 4;
/** How long a process may go without progress. A retry counts as progress. */
const STALL_MS = { query: 25_000, transfer: 15 * 60_000 };
/** How long an aborted operation may clean up before its process is killed. */
const ABORT_GRACE_MS = 8000;

type Request<Name extends BackupOperation> = BackupOperations[Name]['request'] & Pick<TargetCall, 'target'>;
type Result<Name extends BackupOperation> = Promise<BackupOperations[Name]['result']>;
type Control = Pick<JobControl, 'signal'> & Partial<Pick<JobControl, 'progress'>>;

export class BackupProcesses {
  readonly node: BackupNode;
  readonly isStoreEncrypted: boolean;
  private readonly clock: Clock;
  private readonly runJob: RunJob;
  readonly keys: KeySharing;
  /** The limits on jobs and requests bound the waiting operations. */
  private readonly slots = { query: new Semaphore(MAX_PROCESSES), transfer: new Semaphore(MAX_PROCESSES) };

  constructor({ name, http, dataDirectory, store }: NodeConfig, clock: Clock, runJob: RunJob, keys: KeySharing) {
    this.node = {
      name,
      adminSocket: http.socket,
      credentialsFile: join(dataDirectory, CREDENTIALS_FILE),
      keysDirectory: keys.keyring.directory,
    };
    this.isStoreEncrypted = keyFileOf(store) !== undefined;
    this.keys = keys;
    this.clock = clock;
    this.runJob = runJob;
  }

  /** Sets `control.progress`. An operation that finishes despite an abort returns its result. */
  run<Name extends BackupOperation>(name: Name, request: Request<Name>, control: Control): Result<Name> {
    const { signal } = control;
    const progressed = ({ doneBytes: done, totalBytes: total, waiting }: TransferProgress) => {
      control.progress = { done, total, unit: 'bytes', ...(waiting && { waiting }) };
    };
    const options = { handlers: { progressed }, signal, stallMs: STALL_MS[classOf(name)] };
    const start = () => this.start(BACKUP_JOB, { operation: name, call: request }, options) as Result<Name>;
    return this.slots[classOf(name)].run(start, { signal });
  }

  /** Returns why this node could not run a schedule with the target, or null. */
  problemOf(
    target: TargetReference & { readonly id: string },
    signal = new AbortController().signal,
  ): Promise<ErrorBody | null> {
    return this.run('prepare', { target }, { signal }).then(
      () => null,
      (error: unknown) => ArchipelagoError.from(error, 'checking the target').toBody(),
    );
  }

  /** Runs a job at once, with the credentials and keys of this node. */
  async start<Job extends { call: TargetCall }, Output, Parent extends MethodTable>(
    kind: JobKind<Job, Output, Parent>,
    request: NoInfer<Omit<Job, 'call'> & { call: Omit<Job['call'], 'node'> & Pick<TargetCall, 'target'> }>,
    options: NoInfer<Pick<JobOptions<Parent>, 'handlers' | 'signal' | 'stallMs'>>,
  ): Promise<Output> {
    const { clock } = this;
    const { keyring } = this.keys;
    const node = { ...this.node, sealingKey: (await keyring.sealingKey())?.export().toString() };
    const call: TargetCall = { ...request.call, node, target: await this.keys.resolve(request.call.target) };
    const hasFile = lstatSync(node.credentialsFile, { throwIfNoEntry: false }) !== undefined;
    const running = this.runJob(kind, { ...request, call } as Job, {
      ...options,
      clock,
      stalled: () => this.stalled(options.stallMs),
      graceMs: ABORT_GRACE_MS,
      forkOptions: nodeJobOptions(hasFile ? { AWS_SHARED_CREDENTIALS_FILE: node.credentialsFile } : {}),
    });
    // The level may rise while the job stores a key.
    return this.isStoreEncrypted && node.sealingKey === undefined ? running.finally(() => keyring.sealAll()) : running;
  }

  stalled(stallMs: number): ArchipelagoError {
    const message = `node ${this.node.name}: the backup process has made no progress for ${stallMs / 1000} s`;
    return new ArchipelagoError('timeout', message, { hint: 'check that the mount or the S3 server responds' });
  }
}
