/** Runs before each test file in a shared process, so that the file does not load under the previous mutant. */
Reflect.get(globalThis, '__stryker__').activeMutant = undefined;
