/**
 * The released tests that must fail, because the behaviour changed on purpose:
 *
 *     'COMMIT contract/memory': { 'the title of the test': 'the wrong result that was corrected' }
 *
 * The key is the name of the release's suite in the test output. Write `group > … > title` if the change affects only
 * one group.
 */
export const EXCEPTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {}
