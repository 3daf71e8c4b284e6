// Finds the Debian mirror that apt is configured with, by parsing apt's output and source files.

/** The format for `apt-get indextargets --format` that {@link mirrorOf} parses: one line per package list. */
export const TARGETS = ['ORIGIN', 'LABEL', 'CODENAME', 'SOURCESENTRY', 'REPO_URI']
  .map((name) => `$(${name})`)
  .join('\t')

/**
 * Matches the fields of an apt source that select which packages to fetch. The remaining fields configure
 * access to the mirror and its signing keys.
 */
const SELECTION_FIELDS =
  /^(types|uris|suites|components|enabled|arch(itectures)?|lang(uages)?|targets?|x-.*)$/

/**
 * Returns the address of a full Debian mirror and the source file that names it. Skips CD-ROMs and the
 * updates, backports and security archives, which may lack other releases.
 * @param {string} indexTargetsOutput the output of `apt-get indextargets`
 * @returns {{ readonly address: string, readonly file: string }}
 * @throws if apt has no such mirror
 */
export function mirrorOf(indexTargetsOutput) {
  const packageLists = indexTargetsOutput
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [origin, label, codename, entry = '', uri = ''] = line.split('\t')
      // Remove the slash that apt appends to the URI, because it breaks `mirror+file:` addresses. Also remove
      // the entry number that apt appends to the file name.
      const [address, file] = [uri.replace(/\/$/, ''), entry.replace(/:\d+$/, '')]
      return { origin, isFull: label === 'Debian' && !codename.includes('-'), address, file }
    })
  const mirror = packageLists.find(
    ({ origin, isFull, address }) => origin === 'Debian' && isFull && !address.startsWith('cdrom:'),
  )
  if (mirror !== undefined) return { address: mirror.address, file: mirror.file }
  if (packageLists.length === 0) throw new Error('apt has no package lists and could not download any')
  const origins = [...new Set(packageLists.map(({ origin }) => origin || 'an unnamed origin'))].join(', ')
  throw new Error(
    `apt has no Debian mirror configured (its packages come from ${origins}): set HOLDFAST_DEBIAN_MIRROR=address`,
  )
}

/**
 * Returns an apt source entry that fetches the Debian releases in `suites` from the mirror at `address`.
 * Access settings and signing keys are copied from the system's own entry for that mirror.
 * @param {readonly string[]} suites
 * @param {string} address
 * @param {string} text the contents of the source file that names the mirror
 * @returns {string}
 */
export function sourceFor(suites, address, text) {
  const entries = /^types\s*:/im.test(text) ? parseSourcesFile(text) : parseListFile(text)
  const existingEntry = entries.find(({ addresses }) =>
    addresses.some((entryAddress) => entryAddress.replace(/\/$/, '') === address),
  )
  const inheritedFields = (existingEntry?.fields ?? []).filter(
    ([name]) => !SELECTION_FIELDS.test(name.toLowerCase()),
  )
  const fields = [
    ['Types', 'deb'],
    ['URIs', address],
    ['Suites', suites.join(' ')],
    ['Components', 'main'],
    ...inheritedFields,
  ]
  return fields.map(([name, value]) => `${name}: ${value}\n`).join('')
}

/** Parses a `.sources` file. A value, such as an inline signing key, may continue on indented lines. */
function parseSourcesFile(text) {
  const withoutComments = text.replace(/^#.*\n?/gm, '')
  return withoutComments.split(/\n\s*\n/).map((stanza) => {
    const fields = [...stanza.matchAll(/^([^\s:]+)[ \t]*:[ \t]*(.*(?:\n[ \t].*)*)/gm)].map(
      ([, name, value]) => [name, value],
    )
    const uris = fields.find(([name]) => name.toLowerCase() === 'uris')?.[1] ?? ''
    return { fields, addresses: uris.split(/\s+/) }
  })
}

/**
 * Parses a `.list` file, which has one entry per line: `deb [name=value,value …] address suite component …`.
 */
function parseListFile(text) {
  return [...text.matchAll(/^[ \t]*deb[ \t]+(?:\[([^\]]*)\][ \t]*)?(\S+)/gm)].map(
    ([, options = '', address]) => ({
      fields: [...options.matchAll(/([^\s=]+)=(\S*)/g)].map(([, name, value]) => [
        name,
        value.replaceAll(',', ' '),
      ]),
      addresses: [address],
    }),
  )
}
