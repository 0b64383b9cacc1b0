/** The registry's entries and commands. Their samples derive from the schemas, so a new one is covered by itself. */
import assert from 'node:assert/strict';
import { z } from 'zod';
import { decodeCommand, decodeResult, encodeCommand } from '../../../src/registry/codec.ts';
import { COMMANDS, type Command, levelOf } from '../../../src/registry/commands.ts';
import { LATEST_LEVEL, Registry, type StoredEntry } from '../../../src/registry/index.ts';
import { sampleOf, sampleState } from '../../fixtures/registry-samples.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

const STATES = [sampleState(1), sampleState(2)];

function load(entries: Iterable<StoredEntry>): Registry {
  const registry = new Registry();
  registry.load(entries);
  return registry;
}

const packed = (level: number, json: string) => Buffer.concat([Buffer.of(level), Buffer.from(json)]);

export function fuzzEntries(mutator: Mutator): void {
  const entries = mutator.pick(STATES);
  const place = mutator.below(entries.length);
  const { key, value } = entries[place]!;
  const json = mutator.json(JSON.parse(Buffer.from(value.subarray(1)).toString()));
  const damaged = { key: mutator.text(key, 0.02), value: mutator.bytes(packed(LATEST_LEVEL, json), 0.05) };
  const registry = load(mutator.list(entries.with(place, damaged), 0.1));
  mustSucceed(() => {
    load(registry.entries());
    registry.isRetired('node');
  });
}

/** The texts that the sample state has, and those that the schemas of commands require. */
const TEXTS = ['lost', 'demo', 'alice', 'v1-2', 'nightly2', 'id', 'a'.repeat(16), '2'.repeat(16), '2'.repeat(40)];
const FORMS = ['https://login2.example.org', `sha256:${'2'.repeat(43)}`, '2 0 * * *', 'UTC', '/2', '2'.repeat(32)];

/** A command that the leader accepts must be applied or refused, and must leave a state that loads. */
export function fuzzCommand(mutator: Mutator): void {
  const [type, { fields }] = mutator.pick(Object.entries(COMMANDS));
  const sample = { type, ...(sampleOf(z.object(fields), 2, '', {}) as object) } as Command;
  // The schema alone does not always give a valid command.
  mutator.hasMutated = true;
  const json = mutator
    .json(sample, 0.5)
    .replace(/2{64}/g, (text) => (mutator.chance(0.2) ? text : mutator.pick(mutator.pick([TEXTS, TEXTS, FORMS]))))
    .replace(/(?<=:)2\b/g, () => String(mutator.pick([1, 1, 2, 2, 2, 3, 4, 5, 4096, 2 << 22])));
  const command = decodeCommand(mutator.bytes(packed(levelOf(sample), json), 0.03));
  const bytes = encodeCommand(command);
  const registry = load(mutator.pick(STATES));
  registry.check(bytes);
  mustSucceed(() => {
    const { result, changes } = registry.apply(bytes, 1, 1);
    assert('ok' in decodeResult(command.type, result) || changes.length === 0, 'a refusal changes nothing');
    if (changes.length > 0) load(registry.entries());
  });
}
