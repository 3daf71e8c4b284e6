// The entry point of a measured process. Runs functions from jobs/ at the parent's request, on plain Node.js.
process.on('message', async ({ id, job, name, input }) => {
  try {
    const functions = await import(`./jobs/${job}.mjs`)
    process.send({ id, output: await functions[name](input) })
  } catch (error) {
    process.send({ id, error: String(error?.stack ?? error) })
  }
})
process.on('disconnect', () => process.exit())
