/** Generates docs/reference/configuration.md from the schema of node.toml. */
import { z } from 'zod';
import { nodeFileSchema } from '../../src/daemon/config.ts';
import { isSizeKey } from '../../src/daemon/config-sizes.ts';
import { formatSize } from '../../src/terminal/sizes.ts';

interface Schema {
  type?: string;
  description?: string;
  default?: unknown;
  enum?: string[];
  const?: unknown;
  minimum?: number;
  maximum?: number;
  properties?: Record<string, Schema>;
  required?: string[];
  items?: Schema;
  oneOf?: Schema[];
  anyOf?: Schema[];
}

const INTRODUCTION = `# Configuration

A node reads \`node.toml\` at startup: \`archipelago node start --config FILE\`. Changes take effect after a restart.
\`archipelago up\` and \`archipelago cluster init\` write the file. An unknown key is an error. Relative paths are
resolved against \`dataDirectory\`, which is itself relative to the file's directory. \`~\` is not expanded.

A key that ends in \`Bytes\` or \`BytesPerSecond\` takes a number of bytes, or a
[size](cli-conventions.md#sizes-and-durations) in quotes: \`cacheBytes = "1G"\`, \`bytesPerSecond = "50 MiB/s"\`.

- \`raft.electionTimeoutMs\` must be at least three times \`raft.heartbeatMs\`.
- \`lease.durationMs\` must be at least three times \`lease.renewMs\`, and more than \`lease.driftMs\`.
- All nodes of a cluster must have the same \`clusterId\`, \`raft\` and \`lease\`, and use the same store.
- A node that listens on all addresses, such as \`/ip4/0.0.0.0/tcp/7001\`, advertises the addresses of its own entry in
  \`bootstrap.members\` or \`join.members\`.

This page is generated from the schema in \`src/daemon/config.ts\`.

| key | default | values | meaning |
|---|---|---|---|
`;

export function renderConfiguration(): string {
  const schema = z.toJSONSchema(nodeFileSchema, { io: 'input' }) as Schema;
  return `${INTRODUCTION}${rowsOf(schema, '').join('\n')}\n`;
}

function rowsOf(schema: Schema, prefix: string, condition = ''): string[] {
  return Object.entries(schema.properties ?? {}).flatMap(([name, property]) => {
    const key = `${prefix}${name}`;
    const kinds = property.oneOf ?? property.anyOf;
    if (kinds?.[0]?.properties !== undefined) {
      const values = kinds.map((kind) => `\`${kind.properties?.['kind']?.const}\``).join(', ');
      const own = row(`${key}.kind`, 'required', values, property.description ?? '');
      return [
        own,
        ...kinds.flatMap((kind) =>
          rowsOf(without(kind, 'kind'), `${key}.`, ` (\`${kind.properties?.['kind']?.const}\`)`),
        ),
      ];
    }
    if (property.properties !== undefined) return [...tableRow(key, property), ...rowsOf(property, `${key}.`)];
    if (property.items?.properties !== undefined) return rowsOf(property.items, `${key}[].`);
    const missing = schema.required?.includes(name) === true ? 'required' : 'none';
    const initial = isSizeKey(name) && property.default ? formatSize(Number(property.default)) : property.default;
    return [
      row(
        key,
        initial === undefined ? missing : `\`${JSON.stringify(initial)}\``,
        isSizeKey(name) ? sizesOf(property) : valuesOf(property),
        `${property.description ?? ''}${condition}`,
      ),
    ];
  });
}

/** A TOML table that has a description besides its keys. */
function tableRow(key: string, { description }: Schema): string[] {
  return description === undefined ? [] : [row(`[${key}]`, 'none', 'table', description)];
}

function without(schema: Schema, key: string): Schema {
  return {
    ...schema,
    properties: Object.fromEntries(Object.entries(schema.properties ?? {}).filter(([name]) => name !== key)),
  };
}

function valuesOf({ type, enum: values, minimum, maximum, anyOf }: Schema): string {
  if (anyOf !== undefined) return 'a value or a list';
  if (values !== undefined) return values.map((value) => `\`${value}\``).join(', ');
  return minimum === undefined ? String(type) : `${minimum} to ${maximum}`;
}

function sizesOf({ minimum = 0, maximum = 0 }: Schema): string {
  return maximum === Number.MAX_SAFE_INTEGER ? 'size' : `size, ${formatSize(minimum)} to ${formatSize(maximum)}`;
}

function row(...cells: string[]): string {
  return `| ${cells.map((cell, column) => (column === 0 ? `\`${cell}\`` : cell)).join(' | ')} |`;
}
