/**
 * Joins the dashboard's modules into one, because a request for each would take most of the time of a page load. Each
 * module becomes a function that returns its exports. This supports the formatted statements that the browser code
 * uses, and throws for any other, for a mutable export and for a cycle.
 */
import { posix } from 'node:path';

const IMPORT = /^import\s+(?:\{([^}]*)\}|(\w+))\s+from '([^']+)';/gm;
const EXPORT_ALL = /^export \* from '([^']+)';/gm;
const EXPORT_LIST = /^export \{([\w\s,]*)\};/gm;
const EXPORT_DECLARATION = /^export ((?:async function|function|const|class) (\w+))/gm;
const UNSUPPORTED = /^(?:import|export)\b.*/m;

/** `read` returns the JavaScript of a path. Packages remain imports, which the page's import map resolves. */
export function link(entry: string, read: (path: string) => string): string {
  /** The variable that holds the exports of each path or package; null while its imports are being linked. */
  const variables = new Map<string, string | null>();
  const parts: string[] = [];

  function include(specifier: string, importer: string): string {
    const isPackage = !specifier.startsWith('.');
    const path = isPackage ? specifier : posix.join(posix.dirname(importer), specifier);
    const known = variables.get(path);
    if (known === null) throw new Error(`${importer} and ${path} import each other`);
    if (known !== undefined) return known;
    const variable = `$${variables.size}`;
    variables.set(path, null);
    if (isPackage) parts.push(`import * as ${variable} from '${path}';`);
    else {
      const body = functionBody(path, read(path), (each) => include(each, path));
      parts.push(`// ${path}\nconst ${variable} = (() => {\n${body}})();`);
    }
    variables.set(path, variable);
    return variable;
  }

  include(`./${entry}`, '');
  return `${parts.join('\n')}\n`;
}

function functionBody(path: string, source: string, include: (specifier: string) => string): string {
  const exported: string[] = [];
  const record = (names: string, replacement = '') => {
    if (names.trim() !== '') exported.push(names.trim().replace(/,$/, ''));
    return replacement;
  };
  const body = source
    .replace(IMPORT, (_, names: string | undefined, defaultName: string, specifier: string) => {
      const pattern = names?.replaceAll(' as ', ': ') ?? `default: ${defaultName}`;
      return `const {${pattern}} = ${include(specifier)};`;
    })
    .replace(EXPORT_ALL, (_, specifier: string) => record(`...${include(specifier)}`))
    .replace(EXPORT_LIST, (statement, names: string) => (names.includes(' as ') ? statement : record(names)))
    .replace(EXPORT_DECLARATION, (_, declaration: string, name: string) => record(name, declaration));
  const unsupported = UNSUPPORTED.exec(body)?.[0];
  if (unsupported !== undefined) throw new Error(`${path} has a statement that the linker lacks: ${unsupported}`);
  return `${body}\nreturn { ${exported.join(', ')} };\n`;
}
