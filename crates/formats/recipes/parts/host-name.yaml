# The settings of a resource_detection processor that names the host of a record that names none.
detectors: [env, system]
override: false
system:
  hostname_sources: [os]
  resource_attributes: {os.type: {enabled: false}}
