/** One run of the `classes` scenario: concurrent requests and faults, and then an undisturbed move of all data. */
import { DEFAULT_CLASS, Prng } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { Stuck } from '../scenario.ts';
import type { StoreProcess } from './cluster.ts';
import { Faults } from './faults.ts';
import { type Disk, runGuest, verify } from './guests.ts';
import { Healings } from './healing.ts';
import { ADDED_CLASSES, CLASSES, Operator } from './operator.ts';
import { checkOnlyIn, checkPresent, snapshotObjects, watchSearches } from './pools.ts';
import { Run } from './run.ts';

const STEPS = 40;
const STEP_MS = 200;
const MAX_VOLUMES = 3;
const POLL_MS = 50;
/** Longer than the watchdog takes to end the job of a crashed mover. */
const MOVE_MS = 120_000;

export class ClassesSimulation {
  readonly run: Run;
  private readonly operator: Operator;
  private readonly faults: Faults;
  private readonly healings: Healings;
  private isWriting = true;

  constructor(seed: number) {
    this.run = new Run(new Prng(seed).fork());
    this.operator = new Operator(this.run);
    this.faults = new Faults(this.run);
    this.healings = new Healings(this.run);
    this.run.cluster.onProcess = (process) => this.watch(process);
  }

  async execute(): Promise<void> {
    const { cluster } = this.run;
    try {
      await this.run.execute(this.start().then(() => this.disturb().then(() => this.settle())));
    } finally {
      for (const name of cluster.names) cluster.kill(name);
    }
  }

  private async start(): Promise<void> {
    const { run, operator } = this;
    const { cluster } = run;
    for (let count = 0; count < 2; count++) await cluster.start(cluster.newName());
    await run.anyNode().propose({ type: 'raiseLevel', level: LATEST_LEVEL });
    for (const name of ADDED_CLASSES) await operator.addClass(name);
    this.startGuest(await operator.createVolume('a'));
    if (run.random.chance(0.3)) this.startGuest(await operator.createVolume('b'));
    await run.sleep(500);
  }

  private async disturb(): Promise<void> {
    const { run, operator, faults } = this;
    const anyVolume = () => run.pick(operator.ofKind('volume'))!;
    const weighted: [number, () => unknown][] = [
      [8, () => this.move(anyVolume())],
      [1, () => operator.cancelMove(anyVolume())],
      [3, () => operator.snapshot()],
      [1, async () => operator.ofKind('volume').length < MAX_VOLUMES && this.startGuest(await operator.clone())],
      [1, () => operator.collect()],
      [2, () => this.removeClass(run.pick(ADDED_CLASSES)!)],
      [1, () => faults.stallPool()],
      [0.5, () => faults.elect()],
      [0.5, () => faults.restartNode()],
      [0.5, () => faults.pauseNode()],
    ];
    // Each run favours other steps.
    const steps = weighted.flatMap(([weight, step]) =>
      Array<typeof step>(2 * weight * run.pick([1, 1, 3])!).fill(step),
    );
    for (let count = 0; count < STEPS; count++) {
      run.spawn(Promise.resolve(run.pick(steps)!()));
      await run.sleep(STEP_MS * run.random.unit());
      checkPresent(run, [...snapshotObjects(run), ...operator.uploads]);
    }
    this.isWriting = false;
  }

  private async settle(): Promise<void> {
    const { run, operator } = this;
    await run.whenIdle();
    run.isDisturbed = false;
    run.cluster.slowChance = 0;
    await run.whenIdle();
    await run.sleep(2000);
    run.remark('the faults have ended');
    checkPresent(run, snapshotObjects(run));
    const target = run.pick(CLASSES)!;
    for (const name of ADDED_CLASSES) await operator.addClass(name);
    for (const volume of operator.ofKind('volume')) await operator.cancelMove(volume);
    await run.sleep(500);
    for (const volume of operator.ofKind('volume')) {
      await operator.move(volume, target, true);
      await this.awaitMove(volume);
    }
    const { content } = run.cluster;
    checkOnlyIn(run, run.registry.classes.get(target)?.pool ?? content.defaultPool.name);
    this.healings.checkAll();
    for (const name of ADDED_CLASSES) if (name !== target) await operator.removeClass(name);
    content.defaultPool.isLost = target !== DEFAULT_CLASS;
    for (const disk of operator.disks) await verify(run, disk);
  }

  private startGuest(disk: Disk | null): void {
    if (disk !== null) this.run.spawn(runGuest(this.run, disk, () => this.isWriting));
  }

  private move(volume: Disk): Promise<void> {
    const { run } = this;
    return this.operator.move(volume, run.pick(CLASSES)!, run.random.chance(0.5));
  }

  /** Uploads race with the removal. */
  private async removeClass(name: string): Promise<void> {
    const { run, operator } = this;
    for (let count = run.random.below(3); count > 0; count--) run.spawn(operator.upload(name));
    await operator.removeClass(name);
    await run.sleep(500 * run.random.unit());
    await operator.addClass(name);
  }

  private async awaitMove({ name }: Disk): Promise<void> {
    const { run } = this;
    for (let waitedMs = 0; run.registry.byName(name)!.move!.state !== 'done'; waitedMs += POLL_MS) {
      if (waitedMs > MOVE_MS) throw new Stuck(`the move of ${name} has not ended ${MOVE_MS} ms after the last fault`);
      await run.sleep(POLL_MS);
    }
  }

  /** Aims the faults, the healings and the readers of snapshots at the start of each run of a move. */
  private watch(process: StoreProcess): void {
    const { run, healings } = this;
    const { classes } = process;
    watchSearches(run, process);
    const beginMove = classes.beginMove.bind(classes);
    classes.beginMove = async (className, generation) => {
      const mover = await beginMove(className, generation);
      run.note('run', `${generation} to ${className}`);
      run.spawn(this.faults.strikeMover(process));
      const snapshot = run.pick(this.operator.ofKind('snapshot'));
      if (snapshot !== undefined && run.isDisturbed) run.spawn(verify(run, snapshot));
      const move = mover.move.bind(mover);
      mover.move = async (name, admit) => {
        const outcome = await healings.watchMove(name, () => move(name, admit));
        run.count(`object ${outcome.kind}`);
        return outcome;
      };
      return mover;
    };
  }
}
