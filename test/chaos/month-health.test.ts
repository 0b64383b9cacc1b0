/** The month's health checker, against nodes that report what each test dictates. */
import { afterEach, expect, it, vi } from 'vitest';
import type { Month } from '../../chaos/process/month/context.ts';
import { HealthChecker, type Symptoms } from '../../chaos/process/month/faults/health.ts';

const HOST: Symptoms = { code: 'node-down', subjects: ['n2'], consequences: ['no-leader'], aftermath: ['gc-failing'] };

afterEach(() => void vi.useRealTimers());

/** The findings during the fault, after it and in the evening, each a code with its subjects, and maybe a message. */
type Day = [string[], string[], string[]];

async function violationsOf(day: Day): Promise<string> {
  vi.useFakeTimers();
  const violations: string[] = [];
  let findings: object[] = [];
  const month = {
    cluster: { names: ['n1', 'n2'], admin: () => ({ request: async () => ({ findings }) }) },
    signal: new AbortController().signal,
    count: () => 0,
    violation: (_: string, message: string) => violations.push(message.split(':')[0]!),
  };
  const checker = new HealthChecker(month as unknown as Month, new Set(['n1']), new Map());
  checker.announce(HOST);
  for (const [place, step] of (['expectNamed', 'expectCleared', 'expectHealthy'] as const).entries()) {
    findings = day[place]!.map((text) => {
      const [code, ...names] = text.split('. ')[0]!.split(' ');
      return { code, message: text, affected: names.map((name) => ({ name })) };
    });
    await Promise.all([checker[step](HOST), vi.runAllTimersAsync()]);
  }
  return violations.join('; ');
}

it('accepts a fault with its consequences', async () => {
  expect(await violationsOf([['node-down n2', 'no-leader'], ['gc-failing'], ['front-outdated n1']])).toBe('');
});

it('accepts a slow cache disk, but no other fault of a cache', async () => {
  const withCause = (cause: string) =>
    violationsOf([['node-down n2'], [], [`disk-cache-failing n1. Cause: ${cause}.`]]);
  expect(await withCause('its disk is slower than the store')).toBe('');
  expect(await withCause('a checksum is wrong')).toContain('reports disk-cache-failing without a cause');
});

it.each<[string, Day]>([
  ['does not name node-down n2', [['no-leader'], [], []]],
  ['reports node-down without a cause', [['node-down n2 n3'], [], []]],
  ['reports store-full without a cause', [['node-down n2', 'store-full'], [], []]],
  ['reports front-outdated without a cause', [['node-down n2', 'front-outdated n2'], [], []]],
  ['does not clear node-down', [['node-down n2'], ['node-down n2'], []]],
  ['reports no-leader without a cause', [['node-down n2'], [], ['no-leader']]],
  ['does not end the day without findings', [['node-down n2'], [], ['gc-failing']]],
])('detects a node that %s', async (violation, day) => {
  expect(await violationsOf(day)).toContain(violation);
});
