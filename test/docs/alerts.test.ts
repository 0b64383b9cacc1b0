/** Generates docs/reference/alerts.md from docs/alerts.yml. `alerts.system.test.ts` tests the rules themselves. */
import { readFileSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';

const PAGE = 'docs/reference/alerts.md';

interface Rule {
  readonly alert?: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: Readonly<Record<'summary' | 'description' | 'runbook', string>>;
}

function rowOf({ alert, for: duration = '', labels, annotations: { summary, description, runbook } }: Rule): string {
  const meaning = `${summary}. ${description}`
    .replaceAll(/{{ \$labels\.(\w+) }}/g, (_, label: string) => label.toUpperCase())
    .replaceAll(/{{ \$value[^}]*}}/g, 'N');
  const link = `[Runbook](${relative('docs/reference', runbook)})`;
  return `| \`${alert}\` | ${labels.severity} | ${duration} | ${meaning} ${link} |`;
}

it('has every alert in docs/reference/alerts.md', () => {
  const { groups } = parse(readFileSync('docs/alerts.yml', 'utf8')) as { groups: { rules: Rule[] }[] };
  const alerts = groups.flatMap(({ rules }) => rules).filter(({ alert }) => alert !== undefined);
  const text = `# Alerts

[Monitoring](../guides/monitoring.md#alerts) shows how to load these rules. In a message, words in capitals stand for
labels, and N for the measured value.

This page is generated from [alerts.yml](../alerts.yml), by \`UPDATE_DOCS=1 npm test -- docs/alerts\`.

| Alert | Severity | After | Message |
|---|---|---|---|
${alerts.map(rowOf).join('\n')}
`;
  if (process.env['UPDATE_DOCS']) writeFileSync(PAGE, text);
  expect(readFileSync(PAGE, 'utf8')).toBe(text);
});
