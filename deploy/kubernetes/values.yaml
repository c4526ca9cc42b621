# The values with which natter.yaml is rendered. Its passwords come from Secrets that you create: see README.md.
existingSecret: natter-passwords
clientSecret: natter-client
