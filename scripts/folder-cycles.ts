/**
 * Finds folders that import each other, directly or through other folders with the same parent. Type imports count.
 * dependency-cruiser's own rule for this also counts the imports between a folder and its subfolders.
 */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** For each folder, the sibling folders that it imports, each with one import as an example. */
type FolderGraph = Map<string, Map<string, string>>;

/** Returns the imports of one cycle, or null. `sources` has the text of each file by its path. */
export function findFolderCycle(sources: ReadonlyMap<string, string>): string[] | null {
  const graph = buildGraph(sources);
  const visited = new Set<string>();
  const visit = (folder: string, path: readonly { folder: string; example: string }[]): string[] | null => {
    const start = path.findIndex((step) => step.folder === folder);
    if (start >= 0) return path.slice(start).map(({ example }) => example);
    if (visited.has(folder)) return null;
    visited.add(folder);
    for (const [next, example] of graph.get(folder) ?? []) {
      const cycle = visit(next, [...path, { folder, example }]);
      if (cycle !== null) return cycle;
    }
    return null;
  };
  return Array.from(graph.keys(), (folder) => visit(folder, [])).find((cycle) => cycle !== null) ?? null;
}

function buildGraph(sources: ReadonlyMap<string, string>): FolderGraph {
  const graph: FolderGraph = new Map();
  for (const [file, text] of sources) {
    for (const [, specifier = ''] of text.matchAll(/\b(?:from |import |import\(\s*)'(\.\.\/[^']+)'/g)) {
      const target = join(dirname(file), specifier);
      const [from, to] = [dirname(file).split('/'), dirname(target).split('/')];
      const depth = from.findIndex((name, index) => name !== to[index]) + 1;
      if (depth === 0 || depth > to.length) continue;
      const folder = from.slice(0, depth).join('/');
      const imports = graph.get(folder) ?? new Map<string, string>();
      graph.set(folder, imports.set(to.slice(0, depth).join('/'), `${file} imports ${target}`));
    }
  }
  return graph;
}

if (import.meta.main) {
  const files = globSync('src/**/*.{ts,tsx}');
  const cycle = findFolderCycle(new Map(files.map((file) => [file, readFileSync(file, 'utf8')])));
  console.log(cycle === null ? `No cycle in ${files.length} files.` : `Folders form a cycle:\n  ${cycle.join('\n  ')}`);
  process.exitCode = cycle === null ? 0 : 1;
}
