/** Checks that health names each fault, reports nothing that the fault does not explain, and clears after it. */

import type { HealthCode } from '../../../../src/api/health/codes.ts';
import type { HealthFinding } from '../../../../src/api/health/health.ts';
import { type ErrorCode, retryUntil } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import { sleepUntilAborted } from '../../wait.ts';
import type { Month } from '../context.ts';

const POLL_MS = 1000;
/** The limit of `archipelago health`. */
const RESPONSE_MS = 20_000;
const NAMING_MS = 40_000;
const CLEARING_MS = 120_000;
/** Health reports a client's error for five minutes, and a probe takes a moment. */
const LINGERING_MS = 330_000;

export interface Symptoms {
  /** The finding that names the fault, and exactly what it must list as affected. */
  readonly code: HealthCode;
  readonly subjects: readonly string[];
  /** This one may name it instead, and must list the same. */
  readonly alternative?: HealthCode;
  /** These may accompany it, and must clear with it. */
  readonly consequences: readonly HealthCode[];
  /** These may stay until the end of the day. */
  readonly aftermath: readonly HealthCode[];
  /** The clients' errors with this code may stay for `LINGERING_MS` after the repair, which can be several days. */
  readonly clientError?: ErrorCode;
}

const namesOf = ({ affected }: HealthFinding) => affected.map(({ name }) => name).sort();
const isAmong = (codes: readonly string[], { code }: HealthFinding) => codes.includes(code);
/** The caches share one disk with all else on the machine, so another test's writes can make this finding true. */
const isSlowCacheDisk = ({ code, message }: HealthFinding) =>
  code === 'disk-cache-failing' && message.endsWith('Cause: its disk is slower than the store.');

function explains({ code, subjects, consequences, aftermath }: Symptoms, finding: HealthFinding): boolean {
  if (!isAmong([code, ...consequences, ...aftermath], finding)) return false;
  return !isAmong([code, 'node-down'], finding) || namesOf(finding).every((name) => subjects.includes(name));
}

export class HealthChecker {
  private readonly month: Month;
  private readonly oldFronts: ReadonlySet<string>;
  /** The symptoms of the day's fault. */
  private symptoms: Symptoms | null = null;
  private phase: 'fault' | 'repaired' | 'cleared' = 'cleared';
  private readonly lingersUntilMs = new Map<string, number>();
  private readonly reported = new Set<string>();

  /** `repairedAtMs` has the last repair of an earlier fault for each error that it gave the clients. */
  constructor(month: Month, oldFronts: ReadonlySet<string>, repairedAtMs: ReadonlyMap<string, number>) {
    this.month = month;
    this.oldFronts = oldFronts;
    for (const [code, atMs] of repairedAtMs) this.lingersUntilMs.set(code, atMs + LINGERING_MS);
  }

  /** Queries the nodes in turn. */
  async watch(signal: AbortSignal): Promise<void> {
    for (let turn = 0; !signal.aborted; turn++) {
      const nodes = this.witnesses();
      await this.query(nodes[turn % nodes.length]!);
      await sleepUntilAborted(POLL_MS, signal);
    }
  }

  /** Must precede the fault. */
  announce(symptoms: Symptoms): void {
    this.symptoms = symptoms;
    this.phase = 'fault';
    if (symptoms.clientError) this.lingersUntilMs.set(symptoms.clientError, Infinity);
  }

  expectNamed({ code, alternative = code, subjects }: Symptoms): Promise<void> {
    return this.expect(`name ${[code, ...subjects].join(' ')}`, NAMING_MS, (findings) =>
      findings.some((finding) => isAmong([code, alternative], finding) && namesOf(finding).join() === subjects.join()),
    );
  }

  async expectCleared({ code, aftermath, clientError }: Symptoms): Promise<void> {
    this.phase = 'repaired';
    if (clientError) this.lingersUntilMs.set(clientError, performance.now() + LINGERING_MS);
    await this.expect(`clear ${code}`, CLEARING_MS, (findings) => findings.every((each) => isAmong(aftermath, each)));
    this.phase = 'cleared';
  }

  async expectHealthy(): Promise<void> {
    await this.expect('end the day without findings', CLEARING_MS, (findings) => findings.length === 0);
    this.symptoms = null;
    this.reported.clear();
  }

  /** Returns the nodes that must respond. */
  private witnesses(): string[] {
    return this.month.cluster.names.filter((node) => this.phase !== 'fault' || !this.symptoms!.subjects.includes(node));
  }

  private async expect(what: string, timeoutMs: number, test: (findings: HealthFinding[]) => boolean): Promise<void> {
    const polling = { clock: systemClock, timeoutMs, intervalMs: POLL_MS, signal: this.month.signal };
    const expectAt = async (node: string) => {
      let findings: HealthFinding[] | null = null;
      const hasPassed = await retryUntil(polling, async () => {
        findings = await this.query(node);
        return findings !== null && test(findings);
      });
      if (!hasPassed) this.report(what, `${node} does not ${what}: ${JSON.stringify(findings)}`);
    };
    await Promise.all(this.witnesses().map(expectAt));
  }

  /** Returns null without a valid response. A response may show any instant since its request. */
  private async query(node: string): Promise<HealthFinding[] | null> {
    const wasTrue = this.truth();
    const { request } = this.month.cluster.admin(node);
    const response = await request('health', {}, { timeoutMs: RESPONSE_MS }).catch(String);
    if (this.month.signal.aborted || !this.witnesses().includes(node)) return null;
    if (typeof response === 'string') {
      this.report(node, `${node} does not respond: ${response}`);
      return null;
    }
    this.month.count('healthChecks');
    const isTrue = this.truth();
    const findings = response.findings.filter((finding) => !this.isLeftOver(finding) && !isSlowCacheDisk(finding));
    for (const finding of findings)
      if (!wasTrue(finding) && !isTrue(finding))
        this.report(finding.code, `${node} reports ${finding.code} without a cause: ${finding.message}`);
    return findings;
  }

  /** Returns true if the cause of a finding lies before the day's fault, or outlasts it. */
  private isLeftOver(finding: HealthFinding): boolean {
    if (finding.code === 'front-outdated') return namesOf(finding).every((name) => this.oldFronts.has(name));
    if (!isAmong(['io-errors', 'attach-failing'], finding)) return false;
    const codes = Array.from(finding.message.matchAll(/\(([a-z-]+)\)/g), ([, code]) => code!);
    return codes.length > 0 && codes.every((code) => performance.now() < (this.lingersUntilMs.get(code) ?? 0));
  }

  /** Returns a test for the findings that have a cause now. */
  private truth(): (finding: HealthFinding) => boolean {
    const { symptoms, phase } = this;
    if (symptoms === null) return () => false;
    return (finding) => (phase === 'cleared' ? isAmong(symptoms.aftermath, finding) : explains(symptoms, finding));
  }

  /** Reports each key once a day. */
  private report(key: string, message: string): void {
    if (!this.reported.has(key)) this.month.violation('health', message);
    this.reported.add(key);
  }
}
