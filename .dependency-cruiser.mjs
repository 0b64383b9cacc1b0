/** The import rules of docs/design/architecture.md. */

const STORAGE = ['base', 'raft', 'net', 'blocker', 'registry', 'mapper', 'volume', 'objects'];
const CLIENTS = ['images', 'backup', 'integrations', 'object-client'];
const below = (layer) => STORAGE.slice(0, STORAGE.indexOf(layer));

/** Each layer with the other layers that it may import. The lists have no cycle: a layer names only earlier ones. */
const COMPONENTS = {
  base: [],
  terminal: ['base'],
  crypto: ['base'],
  raft: ['base'],
  net: ['base', 'crypto'],
  rpc: ['base', 'net'],
  blocker: ['base', 'crypto'],
  registry: below('registry'),
  mapper: below('mapper'),
  volume: below('volume'),
  objects: below('objects'),
  api: ['base'],
  nbd: ['base'],
  sockets: ['base', 'api'],
  images: ['base', 'terminal', 'nbd'],
  backup: ['base', 'crypto', 'api', 'nbd', 'sockets', 'rpc', 'objects'],
  integrations: ['base', 'terminal', 'api', 'nbd', 'sockets'],
  'object-client': ['base'],
  'gateway/nbd': ['base', 'volume', 'nbd', 'sockets'],
  'gateway/web': ['base'],
  'gateway/dashboard': ['base', 'terminal', 'api', 'sockets', 'gateway/web'],
  'gateway/admin': ['base', 'api', 'sockets', 'gateway/dashboard'],
  'gateway/object-http': ['base', 'api', 'objects', 'sockets'],
  'gateway/s3': ['base', 'objects', 'gateway/object-http'],
  'gateway/swift': ['base', 'terminal', 'objects', 'gateway/object-http'],
  'gateway/files': ['base', 'api', 'objects', 'sockets', 'object-client', 'gateway/(web|object-http|swift)'],
  'gateway/cli': [...CLIENTS, 'base', 'crypto', 'terminal', 'api', 'nbd', 'gateway/nbd', 'gateway/dashboard'],
};

/** The components that every layer of a node may import. */
const FOUNDATION = [...STORAGE, 'crypto', 'rpc', 'terminal', 'api', 'nbd', 'sockets'];
const NODE_LAYERS = {
  daemon: [...FOUNDATION, 'integrations', 'gateway/nbd'],
  cluster: [...FOUNDATION, 'daemon', 'gateway/object-http'],
  recovery: [...FOUNDATION, 'daemon', 'cluster'],
  services: [...FOUNDATION, ...CLIENTS, 'daemon', 'cluster', 'recovery', 'gateway/(admin|nbd|object-http)'],
  setup: [...FOUNDATION, 'daemon', 'cluster', 'services', 'integrations', 'gateway/files'],
};

/** `node` assembles all of them into processes. */
const LAYERS = { ...COMPONENTS, ...NODE_LAYERS, node: Object.keys({ ...COMPONENTS, ...NODE_LAYERS }) };

/**
 * Layers that export their interface from an index.ts. The other layers are imported file by file, so that a command
 * or a child process loads only the modules that it runs.
 */
const LIBRARIES = [...STORAGE, 'rpc'];

const WEB = 'src/gateway/(web/(?!bundling/)|dashboard/web/|files/web/)';
/** The only files of base that browser code imports. */
const PORTABLE = '^src/base/(classes|labels|portable)\\.ts$';

const layerRules = Object.entries(LAYERS).map(([layer, allowed]) => ({
  name: `layer-${layer}`,
  comment: `src/${layer} may import ${allowed.length === 0 ? 'no other folder of src' : `only ${allowed.join(', ')}`}.`,
  severity: 'error',
  from: { path: `^src/${layer}/` },
  to: { path: '^src/', pathNot: `^src/(${[layer, ...allowed].join('|')})/` },
}));

export default {
  forbidden: [
    ...layerRules,
    {
      name: 'gateway-types-only',
      comment: 'The lower layers of a node pass on messages and results of the gateways, but run none of their code.',
      severity: 'error',
      from: { path: '^src/(daemon|cluster|recovery)/' },
      to: { path: '^src/gateway/', dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'backup-types-only',
      comment: 'The backup engine stores the rows of the object index, but a command must not load the storage layers.',
      severity: 'error',
      from: { path: '^src/backup/' },
      to: { path: '^src/objects/', dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'known-layer',
      comment: 'Every file of src belongs to a layer. A new folder needs a line in COMPONENTS.',
      severity: 'error',
      from: { path: '^src/', pathNot: `^src/(${Object.keys(LAYERS).join('|')})/` },
      to: {},
    },
    {
      name: 'library-index',
      comment: 'Other layers import a library through its index.ts. The data process needs no registry command codec.',
      severity: 'error',
      from: { path: '^src/([^/]+)/' },
      to: {
        path: `^src/(${LIBRARIES.join('|')})/`,
        pathNot: [
          '^src/$1/',
          '^src/[^/]+/index\\.ts$',
          '^src/(registry/generations|objects/(index|control)-process)\\.ts$',
          PORTABLE,
        ],
      },
    },
    {
      name: 'no-own-index',
      comment: 'The files of a library import each other directly, because its index.ts would make a cycle.',
      severity: 'error',
      from: { path: '^src/([^/]+)/' },
      to: { path: '^src/$1/index\\.ts$' },
    },
    {
      name: 'src-stands-alone',
      comment: 'Shipped code imports no test, bench, simulator or script.',
      severity: 'error',
      from: { path: '^src/' },
      to: { path: '^(test|bench|chaos|scripts|bin)/' },
    },
    {
      name: 'harnesses-stand-alone',
      comment: 'Tests build on the harnesses and benchmarks, never the reverse. Shared fixtures are in chaos/fixtures.',
      severity: 'error',
      from: { path: '^(chaos|bench)/' },
      to: { path: ['^test/', '^bench/', '(^|/)node_modules/vitest/'], pathNot: '^$1/' },
    },
    {
      name: 'core-is-pure',
      comment:
        'A core imports its own files and base: no package, no shell and nothing of Node. It may import any type.',
      severity: 'error',
      from: { path: '^src/(.+)/core/', pathNot: '^src/objects/core/' },
      to: { pathNot: ['^src/$1/core/', '^src/base/'], dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'object-core-is-pure',
      comment: 'The core of objects is pure too, but needs hashes and UTF-8 validation from Node.',
      severity: 'error',
      from: { path: '^src/objects/core/' },
      to: { pathNot: ['^src/objects/core/', '^src/base/', '^(crypto|buffer)$'], dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'browser-stands-alone',
      comment:
        'Browser code imports its libraries, any type, and those files of the clients that need nothing of Node.',
      severity: 'error',
      from: { path: `^${WEB}` },
      to: {
        pathNot: [
          `^${WEB}`,
          '^src/(api|object-client)/',
          PORTABLE,
          '(^|/)node_modules/(preact|@preact|@noble/hashes|uplot|eventsource-parser)/',
        ],
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'files-page-has-no-admin-api',
      comment: 'The files page uses only the public object API.',
      severity: 'error',
      from: { path: '^src/gateway/files/web/' },
      to: { path: '^src/api/', pathNot: '^src/api/text/' },
    },
    {
      name: 'no-browser-code',
      comment: 'Servers and commands do not import browser code.',
      severity: 'error',
      from: { path: '^src/', pathNot: `^${WEB}` },
      to: { path: `^${WEB}` },
    },
    {
      name: 'no-circles',
      comment: 'Imports must not form a cycle, except for types.',
      severity: 'error',
      from: {},
      to: { circular: true, viaOnly: { dependencyTypesNot: ['type-only'] } },
    },
    {
      name: 'resolvable',
      comment: 'Every import must resolve.',
      severity: 'error',
      from: {},
      to: { couldNotResolve: true },
    },
    {
      name: 'shipped-dependencies',
      comment: 'Shipped code may import only the packages under `dependencies`.',
      severity: 'error',
      from: { path: '^src/' },
      to: { dependencyTypes: ['npm-dev', 'npm-no-pkg', 'npm-unknown'], dependencyTypesNot: ['type-only'] },
    },
  ],
  options: {
    // The TypeScript compiler in use has no API. swc also recognizes type-only imports.
    parser: 'swc',
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)dist/' },
    detectProcessBuiltinModuleCalls: true,
    enhancedResolveOptions: {
      extensions: ['.ts', '.tsx', '.js', '.json'],
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default'],
      mainFields: ['module', 'main'],
    },
  },
};
