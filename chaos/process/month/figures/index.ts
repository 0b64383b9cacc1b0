/** Records the figures of each day in dist/month-SEED.json, draws them in dist/month-SEED.svg, and checks them. */
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { loadConfig, type NodeConfig } from '../../../../src/daemon/config.ts';
import { nodePaths } from '../../../../src/daemon/layout.ts';
import { table } from '../../../../src/terminal/output.ts';
import { type ClientOperations, countClientOperations } from '../../../ceph/client-logs.ts';
import { STEADY_NODE } from '../commands.ts';
import type { Month } from '../context.ts';
import { drawChart } from './chart.ts';
import { measureDiskCaches, measureNodeFiles, measureRaft, measureStandbyStore, measureTargets } from './files.ts';
import { measureLiveMemory } from './live-memory.ts';
import { countDescriptors, listProcesses, measureMemory } from './processes.ts';
import {
  BASE_DAY,
  type DayRecord,
  FIGURE_NAMES,
  FIGURES,
  type FigureName,
  findGrowth,
  formatFigure,
  LAST_DAY,
  type Measurements,
  ratioOf,
  sumBy,
  totalOf,
} from './series.ts';
import { measureJournals, measureStore } from './store.ts';

const OUTPUT_DIRECTORY = join(import.meta.dirname, '../../../../dist');
/** A measurement can collide with a compaction, or with the exit of a process. */
const ATTEMPTS = 3;

export class Figures {
  private readonly month: Month;
  private readonly records: DayRecord[] = [];

  constructor(month: Month) {
    this.month = month;
  }

  /**
   * Counts the store operations during `work`, so no other load and no fault may overlap it. The index processes are
   * recorded apart: each removal of a snapshot starts GC there, and timing decides how many cycles overlap `work`.
   */
  async measure(name: 'guests' | 'backup', work: () => Promise<unknown>): Promise<void> {
    const { month, today } = this;
    const earlierRequests = month.guestRequests;
    const clients = await countClientOperations(month.ceph.confFile, work);
    const units = name === 'guests' ? month.guestRequests - earlierRequests : 1;
    const perUnit = (counts: readonly ClientOperations[] = []) =>
      sumBy(
        counts.flatMap((each) => (['reads', 'writes'] as const).map((kind) => [kind, each[kind] / units] as const)),
      );
    const indexPids = month.cluster.names.map((node) => month.cluster.indexPid(node));
    const { index, others } = Object.groupBy(clients, ({ pid }) => (indexPids.includes(pid) ? 'index' : 'others'));
    today.figures[name] = perUnit(others);
    today.context[`${name}IndexOperations`] = perUnit(index);
    // At the end of the day, the backup and GC have checkpointed nearly all journals.
    if (name === 'guests')
      Object.assign(today.figures, await this.attempt('the journals', () => measureJournals(this.config)));
  }

  /** Ends the day. Its fault must have been repaired, and GC must have finished. */
  async record(): Promise<void> {
    const { cluster, day, liveBytes, diskBackups, siteBackups, note } = this.month;
    const { today } = this;
    const nodes = cluster.names.map((name) => nodePaths(cluster.directory, name));
    const measured = await Promise.all([
      this.attempt('the processes', () => this.measureProcesses()),
      this.attempt('the store', () => measureStore(this.config, liveBytes)),
      this.attempt('the Raft log', () => measureRaft(nodePaths(cluster.directory, STEADY_NODE))),
      this.attempt('the node directories', () => measureNodeFiles(nodes)),
      this.attempt('the targets', () => measureTargets([diskBackups, siteBackups])),
      this.attempt('the disk caches', () => measureDiskCaches(this.month)),
      this.attempt('the standby', () => this.measureStandby()),
    ]);
    Object.assign(today.figures, ...measured);
    today.context['load'] = { liveBytes };
    today.context['outputBytes'] = sumBy(nodes.map(({ name, log }) => [name, statSync(log).size]));
    note(`day ${day}: ${FIGURE_NAMES.map((name) => `${FIGURES[name].column} ${cellOf(today, name)}`).join(', ')}`);
    // Each day, so that a month that fails leaves its figures too.
    this.save();
  }

  finish(): void {
    const { note, violation, days } = this.month;
    const { records } = this;
    const header = ['day', ...FIGURE_NAMES.map((name) => FIGURES[name].column)];
    const rows = records.map((record) => [String(record.day), ...FIGURE_NAMES.map((name) => cellOf(record, name))]);
    const ratios = [`${LAST_DAY}/${BASE_DAY}`, ...FIGURE_NAMES.map((name) => ratioOf(name, records).toFixed(2))];
    note(table(header, days < LAST_DAY ? rows : [...rows, ratios], header));
    note(`the figures with their parts, and their chart: ${this.save()}.{json,svg}`);
    for (const message of days < LAST_DAY ? this.findUnknown() : [...findGrowth(records), ...this.findRestarts()])
      violation('growth', message);
  }

  /** A shortened month does not reach its retention, and shows only that the measurements work. */
  private findUnknown(): string[] {
    const { day, figures } = this.records.at(-1)!;
    const unknown = FIGURE_NAMES.filter((name) => Number.isNaN(totalOf(figures[name])));
    return unknown.map((name) => `${FIGURES[name].title}: unknown on day ${day}`);
  }

  private findRestarts(): string[] {
    const pids = [BASE_DAY, LAST_DAY].map(
      (day) => this.records.find((each) => each.day === day)?.context['oldestPids'],
    );
    if (isDeepStrictEqual(pids[0], pids[1])) return [];
    return [
      `a process of ${STEADY_NODE} has restarted since day ${BASE_DAY}, which hides leaks: ${JSON.stringify(pids)}`,
    ];
  }

  private async measureProcesses(): Promise<Measurements> {
    const { cluster, directory } = this.month;
    const all = cluster.names
      .flatMap((node) => listProcesses(cluster, node))
      .filter(({ name }) => !name.endsWith(' job'));
    // No fault kills the steady node. Only its index process comes and goes, with the leadership and the index.
    const oldest = all.filter(({ name }) => name.startsWith(`${STEADY_NODE} `) && !name.endsWith(' index'));
    this.today.context['oldestPids'] = Object.fromEntries(oldest.map(({ name, pid }) => [name, pid]));
    return {
      memory: measureMemory(all),
      oldestMemory: measureMemory(oldest),
      descriptors: countDescriptors(all),
      oldestDescriptors: countDescriptors(oldest),
      ...(await measureLiveMemory(directory, oldest)),
    };
  }

  /** Its job process counts, because the follower runs all month. */
  private measureStandby(): Measurements {
    const { standby } = this.month;
    const processes = standby.names.flatMap((node) => listProcesses(standby, node));
    return { ...measureStandbyStore(this.month), standbyMemory: measureMemory(processes) };
  }

  /** Returns null if the measurement keeps failing. Its figures are then unknown, and the month continues. */
  private async attempt<Result>(subject: string, measure: () => Result | Promise<Result>): Promise<Result | null> {
    for (let count = 0; count < ATTEMPTS; count++) {
      try {
        return await measure();
      } catch (error) {
        this.month.note(`day ${this.month.day}: cannot measure ${subject}: ${error}`);
      }
    }
    return null;
  }

  private get config(): NodeConfig {
    return loadConfig(nodePaths(this.month.cluster.directory, STEADY_NODE).config);
  }

  private get today(): DayRecord {
    const { day } = this.month;
    if (this.records.at(-1)?.day !== day) this.records.push({ day, figures: {}, context: {} });
    return this.records.at(-1)!;
  }

  /** Returns the path of the files without their extension. */
  private save(): string {
    const { seed } = this.month;
    const path = join(OUTPUT_DIRECTORY, `month-${seed}`);
    mkdirSync(OUTPUT_DIRECTORY, { recursive: true });
    writeFileSync(`${path}.json`, `${JSON.stringify({ seed, days: this.records }, null, 2)}\n`);
    writeFileSync(`${path}.svg`, drawChart(this.records));
    return path;
  }
}

const cellOf = ({ figures }: DayRecord, name: FigureName) => formatFigure(name, totalOf(figures[name]));
