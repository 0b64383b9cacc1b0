/**
 * Lets Node run the TypeScript sources of an installed package. Node refuses to strip types below `node_modules`, to
 * discourage libraries that are published as TypeScript. This program ships its own Node, so that concern does not
 * apply. Node checks the spelling of a module's URL, so the sources get URLs with `%5F` for the underscore, which name
 * the same files.
 */
import { registerHooks } from 'node:module';
import './resolve.js';

const sources = new URL('../src/', import.meta.url).href;
const respelled = sources.replaceAll('/node_modules/', '/node%5Fmodules/');

registerHooks({
  resolve(specifier, context, nextResolve) {
    const found = nextResolve(specifier, context);
    return found.url.startsWith(sources) ? { ...found, url: respelled + found.url.slice(sources.length) } : found;
  },
});

// Child processes need the hook too.
const option = `--import=${import.meta.url}`;
const options = process.env.NODE_OPTIONS ?? '';
if (!options.includes(option)) process.env.NODE_OPTIONS = `${options} ${option}`.trim();
