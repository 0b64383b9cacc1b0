/**
 * A Vitest pool whose only process outlives each run. Stryker compiles all mutants into the source and selects one with
 * a variable, so a run needs no fresh modules, and loading them would be most of its cost.
 */
import { EventEmitter } from 'node:events';
import type { Plugin } from 'vitest/config';
import { ForksPoolWorker, type PoolOptions, type PoolWorker, type WorkerRequest } from 'vitest/node';

const NAME = 'shared-process';

/** Stryker kills it together with its parent, after a timeout and at the end. */
let child: ForksPoolWorker | null = null;
let current: Run;

/** The worker of one run, as Vitest sees it. */
class Run extends EventEmitter implements PoolWorker {
  readonly name = NAME;
  private readonly options: PoolOptions;
  private isFirst = false;

  constructor(options: PoolOptions) {
    super();
    this.options = options;
  }

  async start(): Promise<void> {
    current = this;
    if (child !== null) return;
    this.isFirst = true;
    child = new ForksPoolWorker(this.options);
    await child.start();
    for (const event of ['message', 'error', 'exit']) child.on(event, (value) => current.emit(event, value));
    child.on('exit', () => {
      child = null;
    });
  }

  send(request: WorkerRequest): void {
    // The configuration has the names of the tests that cover the mutant.
    if (request.type === 'run') Object.assign(request.context, { config: this.options.project.serializedConfig });
    if (request.type === 'stop') this.acknowledge('stopped');
    else if (request.type === 'start' && !this.isFirst) this.acknowledge('started');
    else child?.send(request);
  }

  async stop(): Promise<void> {
    // The next run takes the process over.
  }

  deserialize(data: unknown): unknown {
    return data;
  }

  private acknowledge(type: 'started' | 'stopped'): void {
    this.emit('message', { type, __vitest_worker_response__: true });
  }
}

/** A plugin, because Stryker overrides the option `pool`. */
export const sharedProcess: Plugin = {
  name: NAME,
  configureVitest({ project }) {
    project.config.pool = NAME;
    project.config.poolRunner = { name: NAME, createPoolWorker: (options) => new Run(options) };
  },
};
