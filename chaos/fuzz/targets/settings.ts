/** Texts that operators write. */
import assert from 'node:assert/strict';
import { ProfileFile } from '../../../src/backup/target/s3/profiles.ts';
import { checkCron, matcherOf } from '../../../src/services/schedules/cron.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

/** The night in which the clocks of Athens advance. */
const NOW_MS = Date.UTC(2026, 2, 29);

export function fuzzCron(mutator: Mutator): void {
  const samples = ['30 3 * * *', '*/15 0-5,22 1 JAN-JUN ?', '0 0 3 L * *', '0 4 * * 5#2', '0 0 29 2 *', '@daily'];
  // The API refuses a longer expression.
  const cron = mutator.text(mutator.pick(samples)).slice(0, 255);
  checkCron(cron, NOW_MS);
  mustSucceed(() => {
    const next = matcherOf({ cron, ...(mutator.chance(0.3) && { timeZone: 'Europe/Athens' }) });
    const firstMs = next(NOW_MS);
    assert(firstMs > NOW_MS && next(firstMs) > firstMs, 'the matches of a schedule advance');
  });
}

const PROFILES = `[default]
aws_access_key_id = key # comment
export AWS_SECRET_ACCESS_KEY="secret"
[ profile other ]
s3 =
  endpoint_url: https://s3.example
`;

export function fuzzCredentials(mutator: Mutator): void {
  const content = Buffer.from(`\ufeff${mutator.text(PROFILES)}`, mutator.pick(['utf8', 'utf16le']));
  const file = new ProfileFile('credentials', mutator.bytes(content, 0.1));
  for (const profile of file.sectionNames)
    if (file.get(profile, 'endpoint_url') === undefined) file.refuseMistypedEndpoint(profile, true);
}
