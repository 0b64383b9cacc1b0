/** A gateway's cache of configurations. An entry is used only for its own revision, so none is ever stale. */

import { BoundedMap } from '../../base/index.ts';
import type { ConfigurationKind, ContainerRecord } from '../core/records.ts';
import { cacheKeyOf } from '../request-calls.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { BucketCalls, ConfigurationName } from './calls.ts';
import type { BucketConfiguration } from './records.ts';

/** In characters of text. The parsed values take a small multiple of that. */
const CAPACITY = 4 << 20;
/** The cost of an entry besides its text. */
const OVERHEAD = 512;

type Parser = (text: string) => unknown;

interface Entry extends BucketConfiguration {
  readonly parsed: WeakMap<Parser, unknown>;
}

class ConfigurationCache {
  private readonly entries = new BoundedMap<string, Entry>(CAPACITY, ({ text }) => text.length + OVERHEAD);

  /** Returns the configuration with this revision if it is cached, and otherwise the current one. */
  async read<Value>(
    index: BucketCalls,
    name: ConfigurationName,
    revision: string,
    parse: (text: string) => Value,
  ): Promise<Value | null> {
    const key = `${name.kind}/${name.account}/${name.container}`;
    const cached = this.entries.get(key);
    const entry = cached?.revision === revision ? cached : await this.load(index, key, name);
    if (entry === null) return null;
    if (!entry.parsed.has(parse)) entry.parsed.set(parse, parse(entry.text));
    return entry.parsed.get(parse) as Value;
  }

  private async load(index: BucketCalls, key: string, name: ConfigurationName): Promise<Entry | null> {
    const stored = await index.configuration(name);
    this.entries.delete(key);
    return stored && this.entries.set(key, { ...stored, parsed: new WeakMap() });
  }
}

const caches = new WeakMap<object, ConfigurationCache>();

/**
 * Returns a configuration without authorizing the request. It is that of `record`, or a newer one. The result of
 * `parse` is cached, so `parse` must be the same function in each call, and its result must not be changed.
 */
export async function readConfiguration<Value>(
  { index }: { readonly index: BucketCalls },
  { account, container }: ContainerName,
  record: Pick<ContainerRecord, 'configurations'> | null,
  kind: ConfigurationKind,
  parse: (text: string) => Value,
): Promise<Value | null> {
  const revision = record?.configurations?.[kind];
  if (revision === undefined) return null;
  const cache = caches.get(cacheKeyOf(index)) ?? new ConfigurationCache();
  caches.set(cacheKeyOf(index), cache);
  return cache.read(index, { account, container, kind }, revision, parse);
}
